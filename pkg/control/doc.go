// Package control serves the cluster's API on a manager.
//
// The path of a deploy:
//
//	server.go      registers the method that answers each procedure
//	forward.go     answers a call here, or forwards it to the leader; handover.go stops gracefully
//	access.go      checks what the caller may do
//	deploy.go      checks the stack, plans all changes and commits them as one Raft entry
//	pin.go         pins each image to its content; choose.go and newer.go choose the image's source
//	binds.go, listeners.go, volumes.go, volumediff.go, encryption.go, network_mode.go
//	               refuse a stack that the nodes cannot run
//	http_routes.go refuses conflicting HTTP routes and unusable certificates
//	door.go        adds the front door (pkg/door) when services have HTTP routes
//	anonymous.go   warns about data in anonymous volumes
//	orphans.go     finds the services that the compose file no longer defines
//	files.go, networks.go
//	               plan the stack's secrets, configs and networks
//	stamp.go       sets the creation and update times
//	status.go      streams the progress until the stack has converged
//
// The commit wakes the leader's loop (pkg/leader/loop.go), which creates the tasks and places them.
// The agents (pkg/agent/agent.go) start them.
//
// Other calls of users:
//
//	update.go      changes one service, or steers its update
//	set_service.go creates a service outside of stacks, or replaces a service's spec
//	services.go    scales and removes services and stacks
//	restart.go     replaces the tasks of services, or single tasks
//	attach.go, sessions.go, run.go
//	               connect a user with a task, and create the task of `orch run`
//	list.go, why.go, events.go, logs.go, ask.go
//	               show state, reasons, events, output, and what nodes report;
//	               event_log.go keeps the events, logorder.go sorts the output by time
//	routes.go, host_facts.go
//	               show the front door's host names and their certificates
//	usage.go, usage_sums.go
//	               show and record the load of nodes and services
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
//	images.go      tells a node which other nodes have a task's image
//	door_secrets.go
//	               streams certificates and users to a node with a front door
package control
