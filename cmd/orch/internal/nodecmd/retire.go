package nodecmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/plans"
	"github.com/orch-dev/orch/cmd/orch/internal/volumecmd"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/rpc"
)

// defineRetire adds --drain and --plan to `orch node rm`, which has its RunE and its other flags.
func defineRetire(cmd *cobra.Command, c *cli.Daemon) {
	retires := cmd.Flags().Bool("drain", false, "retire a running node: replace it as a manager, move its volumes and tasks, and make it leave")
	for _, other := range []string{"force", "abandon-volumes", "await-volumes", "compromised", "was-manager"} {
		cmd.MarkFlagsMutuallyExclusive("drain", other)
	}
	var plan cli.Plan
	remove := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case !*retires && plan.Only:
			return errors.New("--plan works only with --drain")
		case !*retires:
			return remove(cmd, args)
		case len(args) > 1:
			return errors.New("--drain retires one node at a time. To keep data from moving twice, first run `orch node drain --move-volumes` for all of them")
		}
		r, err := planRetirement(cmd, c, args[0])
		if err != nil {
			return err
		}
		if plan.Only {
			r.show(&plan)
			return nil
		}
		if err := cli.AskToAccept(cmd, r.plan.Refused()); err != nil {
			return err
		}
		if err := cli.Ask(cmd, r.question()); err != nil {
			return err
		}
		if err := r.run(); err != nil {
			return fmt.Errorf("%w\nTo go on, run `orch node rm --drain %s` again", err, shell.Word(r.ref))
		}
		return nil
	}
	plan.Define(cmd)
}

// retirement takes a running node out of the cluster. Each step follows from the cluster's state, so the command
// can be repeated.
type retirement struct {
	cmd    *cobra.Command
	daemon *cli.Daemon

	node      api.NodeEntry
	ref       string         // the name or ID that the user has given
	successor *api.NodeEntry // the worker to promote, or nil
	managers  int            // at the start

	moves *volumecmd.Evacuation
	plan  *api.Plan // of the promotion and the drain, after the moves
}

// planRetirement makes all checks, and changes nothing. The caller must have the plan's lapses accepted.
func planRetirement(cmd *cobra.Command, c *cli.Daemon, name string) (*retirement, error) {
	names, err := cli.WithSelf(cmd, c, []string{name})
	if err != nil {
		return nil, err
	}
	found, err := cli.Nodes(cmd, c, names...)
	if err != nil {
		return nil, err
	}
	all, err := cli.Nodes(cmd, c)
	if err != nil {
		return nil, err
	}
	r := &retirement{cmd: cmd, daemon: c, node: found[0], ref: names[0], managers: len(managerIDs(all))}
	if r.node.State != api.NodeReady {
		return nil, fmt.Errorf("node %s is %s, so nothing can move off it: bring it back, or remove it without --drain", r.node.Hostname, r.node.State)
	}
	if r.successor, err = chooseSuccessor(&r.node, all); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	_, err = cli.Call(cmd, c, api.CallRemoveNode, &api.RemoveNodeRequest{Node: string(r.node.ID), DryRun: true})
	if api.CodeOf(err) == api.CodeDataLoss {
		return nil, fmt.Errorf("nothing was changed, because %w", err)
	}
	if err != nil {
		return nil, err
	}
	return r, r.checkDrain()
}

// chooseSuccessor returns the worker that takes a manager's place, or nil if none must. An even number of managers has
// one to spare, as after an interrupted retirement.
func chooseSuccessor(leaving *api.NodeEntry, all []api.NodeEntry) (*api.NodeEntry, error) {
	if leaving.Role != api.RoleManager {
		return nil, nil
	}
	for _, n := range all {
		if n.Role == api.RoleManager && n.State != api.NodeReady {
			return nil, fmt.Errorf("the manager %s is %s: first bring it back, or run `orch node rm %[1]s`", shell.Word(n.Hostname), n.State)
		}
	}
	managers := len(managerIDs(all))
	if managers%2 == 0 {
		return nil, nil
	}
	at := slices.IndexFunc(all, func(n api.NodeEntry) bool { return n.Role == api.RoleWorker && n.TakesTasks() })
	switch {
	case at >= 0:
		return &all[at], nil
	case managers == 1:
		return nil, fmt.Errorf("%s is the only manager, and no ready, active worker can take its place: first add a machine with `orch node add`", leaving.Hostname)
	}
	return nil, fmt.Errorf("%s is one of %d managers, and no ready, active worker can take its place: first add a machine with `orch node add`. "+
		"To go on with fewer managers, run `orch node demote %[1]s`", shell.Word(leaving.Hostname), managers)
}

// checkDrain refuses a node with a volume, a mirror or a task that cannot move. It keeps the plan and the moves.
func (r *retirement) checkDrain() error {
	changes := []api.UpdateNodeRequest{{Node: r.ref, Availability: api.AvailabilityDrain, Retire: true}}
	if r.successor != nil { // constraints may name the role
		changes = append(changes, api.UpdateNodeRequest{Node: string(r.successor.ID), Role: api.RoleManager})
	}
	plan, err := cli.Call(r.cmd, r.daemon, api.CallPlan, &api.PlanRequest{UpdateNodes: changes})
	if err != nil {
		return err
	}
	moves, err := volumecmd.PlanEvacuation(r.cmd, r.daemon, []string{r.ref})
	if err != nil {
		return err
	}
	moves.Amend(plan)
	r.plan, r.moves = plan, moves
	for _, w := range plan.Waiting {
		if w.Kept && w.Volume == "" { // a task that waits for its mirror moves later
			return fmt.Errorf("nothing was changed, because no other node can take a task: %s %s. Change or scale down its service", w.Task, w.Reason)
		}
	}
	return nil
}

// show prints what the retirement would do.
func (r *retirement) show(p *cli.Plan) {
	r.moves.Describe(r.cmd.OutOrStdout())
	r.plan.Objects = append(r.plan.Objects, api.PlannedObject{Kind: "node", Name: r.node.Hostname, Action: api.ActionRemoved})
	plans.Report(r.cmd, p, r.plan)
}

func (r *retirement) question() string {
	question := "Move the volumes and tasks of " + r.node.Hostname + ", and remove it from the cluster for good?"
	if r.successor != nil {
		return r.successor.Hostname + " becomes a manager in its place. " + question
	}
	return question
}

func (r *retirement) run() error {
	if err := r.replaceManager(); err != nil {
		return err
	}
	d := drain{moveVolumes: true, isFinal: true}
	if err := d.run(r.cmd, r.daemon, api.UpdateNodeRequest{Availability: api.AvailabilityDrain, Retire: true}, []string{r.ref}); err != nil {
		return err
	}
	if err := r.leave(); err != nil {
		return err
	}
	fmt.Fprintf(r.cmd.OutOrStdout(), "%s has left the cluster. Its images and old copies of volumes stay on the machine.\n", r.node.Hostname)
	if r.node.Role == api.RoleManager && r.managers <= 2 {
		cli.PrintWarnings(r.cmd, []string{"other access files and contexts may know only " + r.node.Hostname + ": replace them with `orch user renew`"})
	}
	if err := r.daemon.ForgetMachine(r.node.Addr); err != nil {
		cli.PrintWarnings(r.cmd, []error{err})
	}
	return nil
}

// replaceManager promotes the successor, and waits for the vote of each manager that an earlier run has promoted.
func (r *retirement) replaceManager() error {
	if r.node.Role != api.RoleManager {
		return nil
	}
	if r.successor != nil {
		if err := setRole(r.cmd, r.daemon, string(r.successor.ID), api.RoleManager, false); err != nil {
			return err
		}
	}
	defer r.daemon.StoreManagers() // a later command may not reach the context's old ones
	return cli.FollowAnswer(r.cmd, r.daemon, api.CallNodes, &api.NodesRequest{}, func(list *api.NodeList) (line string, done bool) {
		for _, n := range list.Nodes {
			if n.Role == api.RoleManager && !n.Voter {
				return n.Hostname + " copies the cluster's state", false
			}
		}
		return "", true
	})
}

// leave demotes the drained node, and makes it leave.
func (r *retirement) leave() error {
	isHere, err := r.isThisMachine()
	if err != nil {
		return err
	}
	if isHere { // its daemon would pass on no call after the demotion
		return r.leaveHere()
	}
	id := string(r.node.ID)
	if r.node.Role == api.RoleManager {
		if err := setRole(r.cmd, r.daemon, id, api.RoleWorker, false); err != nil {
			return err
		}
	}
	_, err = cli.Call(r.cmd, r.daemon, api.CallRemoveNode, &api.RemoveNodeRequest{Node: id, Leave: true})
	if api.CodeOf(err) == api.CodeNotFound { // a new leader has got the repeated call
		return nil
	}
	return err
}

func (r *retirement) isThisMachine() (bool, error) {
	if remote, err := r.daemon.Remote(); remote || err != nil {
		return false, err
	}
	self, err := cli.AskSelf(r.cmd, r.daemon)
	return err == nil && self.ID == r.node.ID, err
}

func (r *retirement) leaveHere() error {
	client, err := r.daemon.Client()
	if err != nil {
		return err
	}
	return rpc.Follow(r.cmd.Context(), client, api.CallLeave, &api.LeaveRequest{}, func(p *api.LeaveProgress) error {
		if p.Warning != "" {
			cli.PrintWarnings(r.cmd, []string{p.Warning})
		}
		return nil
	})
}
