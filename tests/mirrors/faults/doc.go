// Package faults cuts the power, the links, the processes and the disks under one mirrored volume, while databases
// write to it. No acknowledged write may be lost, and the mirror must heal unasked.
//
// The keepers, the planner and the data path are real. Raft, the container engine and the disks are simulated.
// `make test-mirror-faults` runs the long form. The tests need root.
package faults
