// Package agent does a node's share of the cluster's work: it follows the cluster's state,
// applies that state to this node's containers and kernel, and reports the result.
//
// How a task that the leader placed becomes a container, file by file:
//
//	agent.go        a manager streams the cluster's state: the view
//	tasks.go        each task of this node gets a runner
//	task_runner.go  the runner compares the desired state with the container and takes the next step
//	start.go        image, sandbox, network, secrets, container
//	ready.go        starting until healthy, or until it listens; then running
//	report.go       the managers get each new status; pkg/plan/network says how other nodes learn of it
//	stop.go         the end: on request, by itself, or because the task is unhealthy
//
// network.go applies the view to the data plane, which start.go waits for. The other files:
//
//	absent.go                 reclaims or stops the tasks that the leader has taken for lost
//	config.go                 the interfaces to the rest of the node
//	managers.go, failover.go  call the managers, and switch to another one after a failure
//	first_start.go            spares an unhealthy task that may be initializing a volume
//	images.go                 pulls a task's image, or copies it from another node
//	restart.go, contact.go    restart a task's container while no leader answers
//	singleton.go              stops singletons before the node's lease ends
//	serve.go, serve_*.go      answer calls to this node: logs, attach, images, network diagnosis
//	wait.go                   helpers for goroutines that wait for each other
//
// The agent keeps no state of its own: after a restart it adopts the containers and
// interfaces that it finds.
package agent
