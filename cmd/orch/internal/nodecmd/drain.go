package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/converge"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/plans"
	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/cmd/orch/internal/riskcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/volumecmd"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func newDrainCommand(c *cli.Daemon) *cobra.Command {
	var d drain
	cmd := &cobra.Command{
		Use:   "drain NODE...",
		Short: "Move the tasks of one or more nodes elsewhere",
		Long: `Move the tasks of one or more nodes elsewhere, in the update order of their services. The node gets
no new tasks until orch node activate. The command waits for running migrations, and until the moved
tasks are ready. It exits with 1 if they do not become ready. A task that no other node can take
keeps running, and the command then exits with 1 too.

A task whose volume is only on the node cannot move. It stops last, and is down until orch node
activate. The command says so first, and asks on a terminal.

A mirror's tasks move as soon as its second copy is current. The node then keeps a second copy for
ten minutes, so that a reboot copies only what has changed. The command says what stays.

With --move-volumes, the node's named volumes move first, one after the other, as with orch volume
move. If one cannot move, nothing is changed. Old copies and the volumes of global services stay.
The command waits for the moves also with --detach.`,
		Example: `  orch node drain --plan n3                   # only show what would happen
  orch node drain n3
  orch node drain n3 --move-volumes           # take the data along`,
		Args: cli.SomeArgs("names or IDs of nodes"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return d.run(cmd, c, api.UpdateNodeRequest{Availability: api.AvailabilityDrain}, args)
		},
	}
	cli.DefineWait(cmd, &d.detach)
	cli.DefineYes(cmd)
	cmd.Flags().BoolVar(&d.moveVolumes, "move-volumes", false, "first move the node's volumes, with their tasks, to other nodes")
	d.plan.Define(cmd)
	return cli.WithAccept(cmd)
}

// drain empties nodes. It marks every node as drained before it waits, so that no task moves twice.
type drain struct {
	plan                cli.Plan
	detach, moveVolumes bool
	isFinal             bool // the node leaves afterwards, and the user has agreed to that

	warned []string // printed already
}

// run applies a change that drains a node to each of the nodes.
func (d *drain) run(cmd *cobra.Command, c *cli.Daemon, change api.UpdateNodeRequest, nodes []string) error {
	nodes, err := cli.WithSelf(cmd, c, nodes)
	if err != nil {
		return err
	}
	all := &api.PlanRequest{}
	for _, change.Node = range nodes {
		all.UpdateNodes = append(all.UpdateNodes, change)
	}
	suggest := func(plan *api.Plan) { d.suggestMove(plan, nodes) }
	if d.moveVolumes {
		if err := d.evacuate(cmd, c, all, nodes); err != nil || d.plan.Only {
			return err
		}
	} else if d.plan.Only {
		return plans.Show(cmd, c, &d.plan, all, suggest)
	}
	plan, err := plans.Confirm(cmd, c, all)
	if err != nil {
		return err
	}
	suggest(plan)
	d.warn(cmd, plan.OtherWarnings())
	if !d.isFinal && leavesData(plan) {
		if err := cli.Ask(cmd, "Drain "+strings.Join(nodes, ", ")+" anyway?"); err != nil {
			return err
		}
	}
	for _, req := range all.UpdateNodes {
		res, err := cli.Call(cmd, c, api.CallUpdateNode, &req)
		if err != nil {
			return err
		}
		d.warn(cmd, res.Warnings)
	}
	if d.detach {
		return nil
	}
	var failed []error
	for _, node := range nodes {
		failed = append(failed, d.await(cmd, c, node), awaitHooks(cmd, c, node))
		if cmd.Context().Err() != nil {
			return errors.Join(failed...)
		}
	}
	failed = append(failed, awaitAddresses(cmd, c))
	if down := downUntil(plan); down != "" {
		fmt.Fprintln(cmd.OutOrStdout(), down)
	}
	if d.isFinal {
		return errors.Join(failed...)
	}
	if left := riskcmd.Glance(cmd.Context(), c, ""); slices.ContainsFunc(left.Nodes, func(n api.NodeRisk) bool { return !n.MayGo }) {
		riskcmd.PrintSummary(cmd.OutOrStdout(), left)
	}
	return errors.Join(failed...)
}

// evacuate moves the volumes of the nodes, or shows the plan of the moves and the drain. The tasks keep running until
// their data is copied, which they would not on a drained node.
func (d *drain) evacuate(cmd *cobra.Command, c *cli.Daemon, all *api.PlanRequest, nodes []string) error {
	if !d.plan.Only {
		if _, err := plans.Confirm(cmd, c, all); err != nil { // nothing moves for a drain that is refused
			return err
		}
	}
	moves, err := volumecmd.PlanEvacuation(cmd, c, nodes)
	switch {
	case err != nil:
		return err
	case !d.plan.Only:
		return moves.Run(cmd, !d.detach)
	}
	moves.Describe(cmd.OutOrStdout())
	d.plan.Changes = moves.Any()
	return plans.Show(cmd, c, &d.plan, all, moves.Amend)
}

// suggestMove adds a warning that names --move-volumes if tasks would wait for their volumes.
func (d *drain) suggestMove(plan *api.Plan, nodes []string) {
	if !d.moveVolumes && slices.ContainsFunc(plan.Waiting, api.WaitingTask.AwaitsNamedVolume) {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("to move the volumes with their tasks, use `orch node drain --move-volumes %s`", shell.Words(nodes)))
	}
}

// warn prints the warnings that are new.
func (d *drain) warn(cmd *cobra.Command, warnings []string) {
	warnings = lists.Without(warnings, d.warned)
	cli.PrintWarnings(cmd, warnings)
	d.warned = append(d.warned, warnings...)
}

// leavesData reports whether a drain stops a task whose data cannot move to another node. A global service
// starts no task elsewhere, so it counts only if the drain takes it down.
func leavesData(plan *api.Plan) bool {
	return slices.ContainsFunc(plan.Volumes, func(use api.VolumeUse) bool {
		restarts := func(s api.Step) bool { return s.Service == use.Service && s.Verb == api.StepStart }
		waits := func(w api.WaitingTask) bool { return w.Service == use.Service }
		return use.Fate == api.VolumeLeft && (slices.ContainsFunc(plan.Steps, restarts) || slices.ContainsFunc(plan.Waiting, waits) ||
			slices.Contains(plan.Outages, api.Outage{Service: use.Service, Lasting: true}))
	})
}

// downUntil says which tasks wait for the drained nodes; empty if none does.
func downUntil(plan *api.Plan) string {
	var lines []string
	for _, w := range plan.Waiting {
		if w.Volume == "" || w.Kept {
			continue
		}
		name := w.Task
		if slices.Contains(plan.Outages, api.Outage{Service: w.Service, Lasting: true}) {
			name = w.Service
		}
		what := "volume"
		if !w.AwaitsNamedVolume() {
			what = "data in"
		}
		lines = append(lines, fmt.Sprintf("%s is down until `orch node activate %s`: its %s %s is only there", name, shell.Word(w.Node), what, w.Volume))
	}
	return strings.Join(slices.Compact(lines), "\n")
}

// await shows what is left of a node's drain, until it is complete. It fails if a moved task does not become ready,
// if only tasks are left that no other node can take, or if another command ends the drain.
func (d *drain) await(cmd *cobra.Command, c *cli.Daemon, node string) error {
	w := &drainWatch{cmd: cmd, daemon: c, node: node, mirrors: volumecmd.MirrorWatch{Daemon: c, IsFinal: d.isFinal}}
	err := cli.Follow(cmd, w.poll)
	for _, line := range w.details {
		fmt.Fprintln(cmd.OutOrStdout(), line)
	}
	return err
}

// drainWatch follows the drain of one node.
type drainWatch struct {
	cmd     *cobra.Command
	daemon  *cli.Daemon
	node    string
	mirrors volumecmd.MirrorWatch

	began   api.Index // the node's version at the first poll
	clock   overview.DrainClock
	details []string // of the mirrors that stay
}

func (w *drainWatch) poll() (line string, done bool, _ error) {
	node, err := drainedNode(w.cmd, w.daemon, w.node)
	if err != nil {
		return "", false, err
	}
	w.began = cmp.Or(w.began, node.Meta.Modified)
	tasks, err := cli.Tasks(w.cmd, w.daemon, &api.TasksRequest{})
	if err != nil {
		return "", false, err
	}
	services, err := cli.Call(w.cmd, w.daemon, api.CallServices, &api.ServicesRequest{})
	if err != nil {
		return "", false, err
	}
	drain := overview.DrainOf(node.ID, w.began, tasks, services.Services)
	waited := w.clock.Stalled(drain, time.Now())
	if len(drain.Left) == 0 {
		if line, err := w.mirrors.Left(w.cmd, node); line != "" || err != nil {
			w.clock = overview.DrainClock{} // the tasks may wait for their mirror
			return line, false, err
		}
	}
	if err := drain.Failure(waited); err != nil {
		return "", false, fmt.Errorf("the drain of %s is not complete: %w\n(keep the node; `orch node activate %[1]s` lets it run tasks again)", shell.Word(w.node), err)
	}
	if drain.IsComplete() {
		return w.finish(node, drain, tasks)
	}
	return w.progress(node, drain, waited)
}

func (w *drainWatch) finish(node *api.Node, drain overview.Drain, tasks []api.TaskEntry) (line string, done bool, err error) {
	var remains string
	if remains, w.details, err = w.mirrors.Remains(w.cmd, node.Hostname); err != nil {
		return "", false, err
	}
	own := slices.DeleteFunc(tasks, func(t api.TaskEntry) bool { return t.NodeID != node.ID })
	converge.WarnOrphans(w.cmd, own)
	cli.PrintWarnings(w.cmd, drain.Warnings)
	return drainResult(w.node, own, remains), true, nil
}

func (w *drainWatch) progress(node *api.Node, drain overview.Drain, waited time.Duration) (line string, done bool, _ error) {
	if why := drain.AwaitedMigration(); why != "" {
		return w.node + " " + why, false, nil
	}
	kept := onlyKept(w.node, drain.Left)
	switch {
	case kept == nil:
		return drainProgress(w.node, lists.Map(drain.Left, overview.TaskName), waited), false, nil
	case len(drain.Moves) > 0:
		return fmt.Sprintf("%s: waiting: %v", w.node, drain.Moves[0]), false, nil
	}
	if line, err := w.mirrors.Moving(w.cmd, node); line != "" || err != nil {
		return line, false, err
	}
	return "", false, kept
}

// drainResult sums up a drain. remains is the summary of MirrorWatch.Remains. A node that is down may still run the
// tasks that could not move.
func drainResult(node string, tasks []api.TaskEntry, remains string) string {
	absent := slices.DeleteFunc(tasks, func(t api.TaskEntry) bool { return !t.Absent() })
	switch {
	case len(absent) > 0:
		return node + " is down, and the drain goes on when it is back. It may still run " + strings.Join(lists.Map(absent, overview.TaskName), ", ")
	case remains != "":
		return node + " runs no tasks, but " + remains
	}
	return node + " is empty"
}

// drainedNode returns a node, or an error if the node is no longer drained.
func drainedNode(cmd *cobra.Command, c *cli.Daemon, node string) (*api.Node, error) {
	list, err := cli.Call(cmd, c, api.CallNodes, &api.NodesRequest{Nodes: []string{node}})
	if err != nil {
		return nil, err
	}
	if len(list.Nodes) == 0 || list.Nodes[0].Availability != api.AvailabilityDrain {
		return nil, fmt.Errorf("%s is no longer drained, because another command has changed it: keep it running, or drain it again", node)
	}
	return &list.Nodes[0].Node, nil
}

// handoverLimit is longer than a drained node keeps a floating address.
const handoverLimit = 30 * time.Second

// awaitAddresses waits until no drained node holds a floating address, so that the machine can be switched off.
func awaitAddresses(cmd *cobra.Command, c *cli.Daemon) error {
	_, err := retry.Follower{Every: 100 * time.Millisecond, Deadline: time.Now().Add(handoverLimit)}.Run(cmd.Context(), func() (bool, error) {
		list, err := cli.Call(cmd, c, api.CallAddresses, &api.Empty{})
		if err != nil || len(list.Addresses) == 0 {
			return true, err
		}
		nodes, err := cli.Call(cmd, c, api.CallNodes, &api.NodesRequest{})
		if err != nil {
			return true, err
		}
		held := slices.IndexFunc(list.Addresses, func(a api.AddressEntry) bool {
			return slices.ContainsFunc(nodes.Nodes, func(n api.NodeEntry) bool {
				return n.Availability == api.AvailabilityDrain && slices.Contains(a.Holders, n.Hostname)
			})
		})
		if held < 0 {
			return true, nil
		}
		return false, fmt.Errorf("a drained node still holds the floating address %s: see `orch address ls`", list.Addresses[held].Addr)
	})
	return err
}

// drainProgress names the tasks left on a node. A task without another suitable node stays: after
// a while, the line says how to find the reason.
func drainProgress(node string, left []string, waited time.Duration) string {
	line := fmt.Sprintf("%s: %s left, %s", node, overview.Counted(len(left), "task"), humanize.Some(left))
	if waited > api.NoNodePatience {
		line += fmt.Sprintf(" (see `orch why %s`)", shell.Word(left[0]))
	}
	return line
}

// onlyKept returns an error if none of the tasks of a node is about to leave. A sidecar stays with its owner's task.
func onlyKept(node string, tasks []api.TaskEntry) error {
	var lines []string
	for _, t := range tasks {
		switch {
		case t.Kept:
			lines = append(lines, overview.TaskName(&t)+" "+t.Reason)
		case !slices.ContainsFunc(tasks, func(owner api.TaskEntry) bool { return owner.ID == t.NetworkOf && owner.Kept }):
			return nil
		}
	}
	return fmt.Errorf("%s is drained, but not empty:\n%s\n(a task moves as soon as a node is suitable; to stop it now, scale its service down)", node, strings.Join(lines, "\n"))
}

// hookAttempts is how often an address hook may fail before a drain stops waiting for it.
const hookAttempts = 3

// awaitHooks waits until no address hook sends clients to a drained node, so that the user can switch it off.
func awaitHooks(cmd *cobra.Command, c *cli.Daemon, node string) error {
	if errors.Is(cmd.Context().Err(), context.Canceled) {
		return nil // await has reported the interrupt
	}
	return cli.Follow(cmd, func() (string, bool, error) {
		services, err := cli.Call(cmd, c, api.CallServices, &api.ServicesRequest{})
		if err != nil || !slices.ContainsFunc(services.Services, func(s api.ServiceEntry) bool { return s.HookRun != nil }) {
			return "", true, err
		}
		nodes, err := cli.Call(cmd, c, api.CallNodes, &api.NodesRequest{Nodes: []string{node}})
		if err != nil || len(nodes.Nodes) == 0 {
			return "", true, err
		}
		at := slices.IndexFunc(services.Services, func(s api.ServiceEntry) bool { return s.SendsClientsTo(nodes.Nodes[0].ID) })
		if at < 0 {
			return "the address hooks are done with " + node, true, nil
		}
		hook := &services.Services[at].Status
		if hook.Failures >= hookAttempts || hook.Unplaceable {
			return "", false, fmt.Errorf("%s is drained, but clients may still be sent there, because the address hook %s fails: %s\n(keep the node running; orch retries the hook, and `orch top` shows its state)",
				node, hook.Name, overview.OneLine(hook.Reason))
		}
		return fmt.Sprintf("%s: waiting for the address hook %s", node, hook.Name), false, nil
	})
}
