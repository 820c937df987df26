// Package leader does the work of the cluster's leader.
//
// How a change of the desired state becomes tasks on nodes, file by file:
//
//	loop.go     each change wakes the loop, which plans and commits until nothing is left to plan
//	plan.go     runs the planners: pkg/orchestrator (which tasks), pkg/ipam (their addresses),
//	            then pkg/scheduler (their nodes)
//	door.go     plans the service of the front door (pkg/door)
//	runs.go     deletes the abandoned services of `orch run`
//	replica.go  commits the planned changes through Raft
//
// The agents of the nodes then start the tasks: see pkg/agent.
//
// The loop depends on these files too:
//
//	tracker.go             the nodes' leases, and the state that they have acknowledged
//	clock.go               corrects the times in the state after a jump of the clock
//	volumes.go, forget.go  record which nodes have the data of volumes
//	gossip.go, tunnel.go, authority.go
//	                       replace keys and the certificate authority step by step
//
// Beside the loop, group.go adapts the Raft group to the managers, timers.go says when a manager
// may restart its Raft, history.go drops the store's old changes (unrelated to pkg/history), and
// alone.go plans the recovery of a cluster with one manager.
package leader
