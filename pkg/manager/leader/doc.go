// Package leader does the work of the cluster's leader.
//
// How a change of the desired state becomes tasks on nodes, file by file:
//
//	loop.go     each change wakes the loop, which plans (pkg/plan/reconcile) and commits until nothing is left to plan
//	replica.go  commits the planned changes through Raft
//
// The agents of the nodes then start the tasks: see pkg/agent.
//
// The loop depends on these files too:
//
//	tracker.go             the nodes' leases, and the state that they have acknowledged
//	clock.go               corrects the times in the state after a jump of the clock
//	gossip.go, tunnel.go   replace keys step by step
//
// Beside the loop, group.go adapts the Raft group to the managers, timers.go says when a manager
// may restart its Raft, forget_changes.go drops the store's old changes, last_known.go has the
// state that is shown before there is a leader, and recovery.go plans the recovery of a cluster with one manager.
package leader
