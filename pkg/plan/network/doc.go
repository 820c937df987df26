// Package network computes the desired state of one node's data plane and name server from the
// state of the cluster. It is a planner, without a clock, randomness or I/O.
//
// network.go and frontend.go plan the data plane, names.go and hostnames.go the name server.
// routes.go has what HTTP routes add to both. reach.go says which tasks a name reaches, and wait.go whether clients
// wait for the next one. departing.go adds the removed services that still run. rules.go and blocks.go have the users' rules.
// The comment at the top of bpf/orch.c describes the paths of packets.
//
// How a node learns of a task on another node:
//
//	agent/report.go                the task's node reports that the task runs
//	control/agents/report.go       the leader stores the report
//	orchestrator/follow_report.go  the leader makes the task's endpoint ready; Raft replicates that
//	control/agents/state_stream.go a manager streams the change to every node; views.go encodes it
//	agent/follow.go                followManagers updates the node's view
//	agent/network.go               the agent has its Planner compute the plan, and applies it with dataplane.Apply
//
// planner.go keeps each service's share of the last plan. changes.go says which shares are outdated, so it lists what this package
// reads of a task.
package network
