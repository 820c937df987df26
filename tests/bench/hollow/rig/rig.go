// Package rig runs one cluster of hollow nodes, and measures it on request. The nodes have no containers.
//
// A cluster has these processes, in network and mount namespaces of their own:
//
//	leader.go  the leader: Raft with one member, the planners, and the API of three managers over TLS
//	probe.go   the daemon of the measured node, called the probe: its agent, data plane and the front door's feed
//	door.go    the probe's front door
//	names.go   the probe's name server
//	crowd.go   the other nodes' agents, in a live cluster
package rig

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Config describes a cluster.
type Config struct {
	Nodes int
	Tasks int // that run, without the front doors
	// Updates is how often all services were updated before the measurement.
	Updates int
	// Live starts the leader's loop, and an agent for each node. Otherwise the rig takes their steps, one at a time.
	Live bool
	Dir  string // an empty directory
}

// Step is something that a cluster can be asked to do.
type Step string

const (
	// ReplaceTask moves one task, and measures the probe and the leader's plans. The cluster must not be live.
	ReplaceTask Step = "replace a task"
	// AcceptUpdate measures how the leader checks and rehearses the update of one stack. Nothing is stored.
	AcceptUpdate Step = "accept an update"

	// The next three need a live cluster.

	UpdateStack Step = "update a stack"
	LoseNode    Step = "lose a node"
	LoseManager Step = "lose a manager"

	// Verify fails unless the probe's view, kernel and name server agree with the leader. It measures the heaps.
	Verify Step = "verify"
)

// Sample is the result of a step.
type Sample struct {
	Took   time.Duration
	Leader Usage
	Node   Usage // of all the probe's processes
	// Partial: the leader has not rehearsed the whole update.
	Partial bool
	// Views is the number of whole views that the nodes have downloaded.
	Views int
	// Moved is the number of nodes that followed the lost manager.
	Moved int
	// LeaderHeap and NodeHeap are the live heaps of the two daemons, in bytes.
	LeaderHeap, NodeHeap uint64
}

// Cluster is a running cluster.
type Cluster struct{ leader *process }

// Start returns when a cluster has settled. The caller closes the cluster.
// The cluster's processes run this program, so it must call Serve.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	leader, err := startProcess(ctx, roleLeader, order{Config: &cfg})
	if err != nil {
		return nil, err
	}
	return &Cluster{leader}, nil
}

// Do takes one step.
func (c *Cluster) Do(step Step) (Sample, error) {
	res, err := c.leader.ask(order{Step: step})
	if err != nil {
		return Sample{}, fmt.Errorf("%s: %w", step, err)
	}
	return res.Sample, nil
}

// Profile starts a CPU profile of each process, in the files PREFIX-ROLE.prof. An empty prefix completes the files.
func (c *Cluster) Profile(prefix string) error {
	_, err := c.leader.ask(order{Profile: &prefix})
	return err
}

// Close ends the cluster's processes.
func (c *Cluster) Close() { c.leader.close() }

// Serve returns at once, unless this process belongs to a cluster. It then does its work, and exits.
func Serve() {
	own := role(os.Getenv(roleVariable))
	if own == "" {
		return
	}
	open := map[role]opener{
		roleLeader: openLeader, roleProbe: openProbe, roleNames: openNameServer, roleDoor: openDoor, roleCrowd: openCrowd,
	}[own]
	if err := obey(context.Background(), own, open); err != nil {
		exit(string(own), err)
	}
	os.Exit(0)
}

// background runs a part that lasts as long as the process. Its failure ends the process.
func background(ctx context.Context, name string, run func(context.Context) error) {
	go func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			exit(name, err)
		}
	}()
}

func exit(part string, err error) {
	fmt.Fprintf(os.Stderr, "hollow: %s: %v\n", part, err)
	os.Exit(1)
}

// errorLog shows only errors.
var errorLog = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))

// patience limits each wait. It only ends a run that hangs.
const patience = 5 * time.Minute

// member is what a node knows at its start.
type member struct {
	Cluster *api.Cluster
	Node    *api.Node
	Running []api.TaskID
	Door    api.TaskID // the task of its front door
}
