// Package control serves the cluster's API on a manager.
//
// The path of a deploy:
//
//	forward.go     answers a call here, or forwards it to the leader; handover.go stops gracefully
//	access.go      checks what the caller may do
//	deploy.go      checks the stack, plans all changes and commits them as one Raft entry
//	images.go      pins each image to its content
//	binds.go, listeners.go, volumes.go, encryption.go
//	               refuse a stack that the nodes cannot run
//	anonymous.go   warns about data in anonymous volumes
//	files.go, networks.go
//	               plan the stack's secrets, configs and networks
//	status.go      streams the progress until the stack has converged
//
// The commit wakes the leader's loop (pkg/leader/loop.go), which creates the tasks and places them.
// The agents (pkg/agent/agent.go) start them.
//
// Other calls of users:
//
//	update.go      changes one service, or steers its update
//	services.go    scales and removes services and stacks
//	list.go, why.go, events.go, logs.go, ask.go
//	               show state, reasons, events, output, and what nodes report
//	nodes.go, remove_node.go, users.go, admit.go, authority.go
//	               manage nodes, managers, users, join tokens and certificates
//	settings.go, backup.go, rebalance.go
//	               change settings and keys, back up the state, spread tasks again
//	ui.go          switches the web page on, and keeps its sessions
//	find.go        finds objects by the names that users give
//
// Calls of agents:
//
//	state_stream.go
//	               streams the state to a node; views.go encodes it, nodeview.go selects the fields
//	report.go      stores what a node reports
package control
