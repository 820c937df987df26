package nodecmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// breakInPatience limits the wait for the replacements. The cluster continues them without the command.
const breakInPatience = 5 * time.Minute

// defineCompromised adds --compromised and --was-manager to `orch node rm`, which has its RunE.
func defineCompromised(cmd *cobra.Command, c *cli.Daemon) {
	f := cmd.Flags()
	compromised := f.Bool("compromised", false, "someone had access to the node: lock it out, and replace the keys that it knew")
	wasManager := f.Bool("was-manager", false, "with --compromised: the node has been a manager, although orch has no record of that")
	cmd.MarkFlagsMutuallyExclusive("compromised", "abandon-volumes")
	remove := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		told := f.Changed("was-manager")
		switch {
		case told && !*compromised:
			return errors.New("--was-manager describes a compromised node: add --compromised, or leave it out")
		case !*compromised:
			return remove(cmd, args)
		}
		names, err := cli.WithSelf(cmd, c, args)
		if err != nil {
			return err
		}
		req := &api.BreakInRequest{Nodes: names}
		if req.AwaitAdmin, err = c.Remote(); err != nil {
			return err
		}
		if told {
			req.WasManager = wasManager
		}
		return endBreakIn(cmd, c, req)
	}
}

// endBreakIn shows the plan, asks, and follows the replacements to their end.
func endBreakIn(cmd *cobra.Command, c *cli.Daemon, req *api.BreakInRequest) error {
	out := cmd.OutOrStdout()
	plan, err := cli.Call(cmd, c, api.CallBreakIn, req)
	if err != nil {
		return explainNoPlan(err, req.Nodes)
	}
	if len(plan.Replaces) > 0 {
		printBreakInPlan(out, plan)
		if err := cli.Confirm(cmd, out, "Go on?"); err != nil {
			return err
		}
	}
	req.Nodes = nil
	for _, n := range plan.Nodes {
		if n.ID == "" {
			req.Nodes = append(req.Nodes, n.Hostname)
			continue
		}
		req.Nodes = append(req.Nodes, string(n.ID))
	}
	if err := c.Avoid(plan.Nodes); err != nil {
		return err
	}
	progress, err := cli.Call(cmd, c, api.CallEndBreakIn, req)
	if err != nil {
		return fmt.Errorf("%w\nThe command can be repeated: it goes on where it has stopped", err)
	}
	for _, n := range progress.Nodes {
		fmt.Fprintf(out, "%s is locked out.\n", n.Hostname)
	}
	renews := progress.RenewsAdmin
	if renews {
		if err := c.KeepAccess(cmd); err != nil {
			return fmt.Errorf("%w\nRepeat the command within an hour, or this user loses access", err)
		}
	}
	err = followBreakIn(cmd, c, req, progress)
	if err == nil && renews {
		err = c.KeepAccess(cmd) // the new access no longer trusts the old CA
	}
	printBreakInEnd(out, progress)
	if err != nil {
		return err
	}
	return breakInResult(progress)
}

// explainNoPlan adds the steps for managers without a quorum.
func explainNoPlan(err error, nodes []string) error {
	if api.CodeOf(err) == api.CodeUnavailable {
		return fmt.Errorf("%w\nIf the managers have no quorum without %s:\n"+
			"  1. Keep %[2]s off the network.\n"+
			"  2. Run `orch cluster recover --await-volumes` on a manager that is left.\n"+
			"  3. Run `orch node rm --compromised %[2]s` there", err, shell.Words(nodes))
	}
	return err
}

// followBreakIn waits for the replacements, and keeps progress up to date.
func followBreakIn(cmd *cobra.Command, c *cli.Daemon, req *api.BreakInRequest, progress *api.BreakIn) error {
	began := time.Now()
	return cli.FollowAnswer(cmd, c, api.CallBreakIn, req, func(now *api.BreakIn) (line string, done bool) {
		*progress = *now
		if len(now.Waits) == 0 && len(now.Failures) == 0 {
			return "all replacements have ended", true
		}
		if len(now.Waits) == 0 || time.Since(began) > breakInPatience {
			return "some replacements have not ended", true
		}
		return "replacing" + humanize.WaitingFor(now.Waits), false
	})
}

func printBreakInPlan(out io.Writer, plan *api.BreakIn) {
	for _, n := range plan.Nodes {
		fmt.Fprintln(out, describeCompromised(n))
	}
	printList(out, "Then orch replaces:", plan.Replaces)
	printLosses(out, plan, "lose")
	printList(out, "This data is only there. It is not abandoned, and its tasks wait for it:", plan.Volumes)
	printList(out, "This will be left for you:", plan.Left)
	fmt.Fprintln(out, "The tasks of the other nodes keep serving, and you stay signed in.")
}

// describeCompromised returns the plan's line for a node. The line says whether the command removes the node, and
// whether it treats the node as a manager or as a worker.
func describeCompromised(n api.CompromisedNode) string {
	text := n.Hostname + " is removed already."
	switch {
	case n.Member && n.JoinedAt.IsZero():
		text = n.Hostname + " will be removed and locked out."
	case n.Member:
		text = fmt.Sprintf("%s, a member since %s, will be removed and locked out.", n.Hostname, humanize.Minute(n.JoinedAt))
	case n.ID == "":
		text = fmt.Sprintf("No node is called %s, so none is removed.", n.Hostname)
	}
	switch {
	case n.WasManager == api.PastManager:
		text += " It has been a manager."
	case n.AsManager:
		text += " It counts as a former manager."
	case n.WasManager == api.PastWorkerOnly:
		text += " It has never been a manager."
	default:
		text += " It counts as a worker: orch cannot know whether it has ever been a manager. If it has, add --was-manager."
	}
	if n.Namesake != "" {
		text += fmt.Sprintf(" To choose the earlier node of that name, give its ID %s.", n.Namesake)
	}
	return text
}

// printLosses names who loses access. verb is in the tense of the sentences.
func printLosses(out io.Writer, b *api.BreakIn, verb string) {
	printList(out, "These nodes do not answer, and "+verb+" access. Remove them, run `orch leave --force` there, and join them again:", b.LostNodes)
	printList(out, "These users "+verb+" access, until you run `orch user renew NAME`:", b.LostUsers)
	printList(out, "These browsers "+verb+" their sign-in:", b.LostBrowsers)
}

func printBreakInEnd(out io.Writer, b *api.BreakIn) {
	printLosses(out, b, "have lost")
	if len(b.LostUsers) > 0 {
		fmt.Fprintln(out, "Tell these users now. Their old access still trusts the old CA, so the intruder could receive their commands and secrets.")
	}
	printList(out, "Only you can replace or review these:", b.Review)
}

// printList prints a heading with its items, or nothing without items.
func printList(out io.Writer, heading string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(out, "%s\n  - %s\n", heading, cli.WithLocalPages(strings.Join(items, "\n  - ")))
	}
}

// breakInResult returns an error while a secret of the node still works.
func breakInResult(b *api.BreakIn) error {
	open := b.Left
	if running := slices.Concat(b.Failures, b.Waits); len(running) > 0 {
		open = append(open, "orch keeps trying to replace the following. Repeat the command to see how far it is:\n  - "+strings.Join(running, "\n  - "))
	}
	if len(open) == 0 {
		return nil
	}
	return fmt.Errorf("the break-in is not ended yet.\n%s", strings.Join(open, "\n"))
}
