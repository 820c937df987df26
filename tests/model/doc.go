// Package model runs a cluster in one process, through days of random commands and faults.
//
// The command line, the API, the store, the leader, the features and the agents are the product's. Machines, wires,
// gossip, Raft, engines and the data path of mirrors are modelled here. Time is that of testing/synctest, and each delay
// and ID follows from the day's seed.
// docs/maintainers/proof.md has the invariants, the faults, and how to repeat a seed.
//
// # The lock
//
// All code of this package runs under one lock, world.mu, so it reads like a sequential program. A function that the
// product calls begins with `defer w.enter()()`. A function that waits, or calls into the product in a way that may
// call back, gives the lock up meanwhile: see world.outside.
//
// # Subjects
//
// A subject has operations, which a day draws, and a watcher, which checks invariants. subjects.go lists them.
package model
