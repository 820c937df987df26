package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
)

// newNodeChangeCommand returns a command that applies a change to each node, and then follows
// its progress.
func newNodeChangeCommand(c *cli, use, short, long string, change api.UpdateNodeRequest, progress func(cmd *cobra.Command, node string) (line string, done bool, err error)) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use: use + " NODE...", Short: short, Long: long,
		Args: someArgs("names or IDs of nodes"),
		RunE: func(cmd *cobra.Command, args []string) error {
			args, err := withSelf(cmd, c, args)
			if err != nil {
				return err
			}
			for _, node := range args {
				req := change
				req.Node = node
				if err := updateNode(cmd, c, &req); err != nil {
					return err
				}
				if detach {
					continue
				}
				if err := follow(cmd, func() (string, bool, error) { return progress(cmd, node) }); err != nil {
					return err
				}
			}
			return nil
		},
	}
	detachFlag(cmd, &detach)
	return cmd
}

func newPromoteCommand(c *cli) *cobra.Command {
	return newNodeChangeCommand(c, "promote", "Promote one or more nodes to manager",
		"Promote one or more nodes to manager. A node first copies the cluster's state, and then gets a\nvote. Its tasks keep running.",
		api.UpdateNodeRequest{Role: api.RoleManager}, func(cmd *cobra.Command, node string) (string, bool, error) {
			found, err := nodes(cmd, c, node)
			if err != nil {
				return "", false, err
			}
			if found[0].Voter {
				return found[0].Hostname + " is a manager", true, nil
			}
			return found[0].Hostname + " copies the cluster's state", false, nil
		})
}

func newDemoteCommand(c *cli) *cobra.Command {
	return newNodeChangeCommand(c, "demote", "Demote one or more nodes from manager",
		"Demote one or more nodes from manager to worker. A leader transfers leadership first. Tasks keep\nrunning. The command is refused if the remaining managers would have no quorum.",
		api.UpdateNodeRequest{Role: api.RoleWorker}, func(cmd *cobra.Command, node string) (string, bool, error) {
			found, err := nodes(cmd, c, node)
			if api.CodeOf(err) == api.CodeDenied {
				return demotedItself(cmd, c, node, err)
			}
			if err != nil {
				return "", false, err
			}
			return found[0].Hostname + " is a worker", !found[0].Voter, nil
		})
}

// demotedItself reports progress when the daemon refuses to list nodes because it was demoted
// itself. If another node was to be demoted, it returns the refusal.
func demotedItself(cmd *cobra.Command, c *cli, node string, refusal error) (line string, done bool, err error) {
	info, err := call[api.Info](cmd, c, api.ProcInfo, &api.Empty{})
	if err != nil {
		return "", false, err
	}
	self := &info.Node
	if self.Hostname != node && !strings.HasPrefix(string(self.ID), node) {
		return "", false, refusal
	}
	return self.Hostname + " is a worker", self.Role == api.RoleWorker, nil
}

func newDrainCommand(c *cli) *cobra.Command {
	before, since := "", time.Now()
	return newNodeChangeCommand(c, "drain", "Move the tasks of one or more nodes elsewhere",
		"Move the tasks of one or more nodes elsewhere. Each task stops once its replacement runs. The node\ngets no new tasks until orch node activate.",
		api.UpdateNodeRequest{Availability: api.AvailabilityDrain}, func(cmd *cobra.Command, node string) (string, bool, error) {
			list, err := tasks(cmd, c, &api.TasksRequest{Node: node})
			if err != nil {
				return "", false, err
			}
			var left []string
			for _, t := range list {
				if isOnNode(t) {
					left = append(left, overview.TaskName(&t))
				}
			}
			if len(left) == 0 {
				return node + " is empty", true, nil
			}
			if current := node + " " + strings.Join(left, " "); current != before {
				before, since = current, time.Now()
			}
			return drainProgress(node, left, time.Since(since)), false, nil
		})
}

// drainProgress names the tasks left on a node. A task without another suitable node stays: after
// a while, the line says how to find the reason.
func drainProgress(node string, left []string, waited time.Duration) string {
	line := fmt.Sprintf("%s: %s left, %s", node, overview.Counted(len(left), "task"), oneLine(strings.Join(left, ", "), 60))
	if waited > unplaceablePatience {
		line += fmt.Sprintf(" (see `orch why %s`)", left[0])
	}
	return line
}
