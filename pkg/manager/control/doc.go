// Package control serves the cluster's API on a manager. It checks access (access.go), forwards calls to the leader
// (forward.go), and stops without losing a call (handover.go).
//
// The procedures are answered by the packages below this one, one for each subject, and by the features in
// pkg/manager/feature. server.go lists the subjects.
package control
