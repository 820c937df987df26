// Package migrate is `orch migrate`, which moves stacks from a Docker Swarm on the same machines to orch, and back.
//
// Package planner decides. engines.go, survey.go and secrets.go read the Swarm; move.go and back.go have the steps.
// Each step can be repeated, so a run that was killed needs only its record (record.go).
package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/migrate/planner"
	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// IdleImage gives an engine for arch an image whose program waits until SIGKILL, and returns the image's name.
type IdleImage func(ctx context.Context, store *images.Store, arch string) (string, error)

// migration is one run of the command.
type migration struct {
	cmd       *cobra.Command
	daemon    *cli.Daemon
	idleImage IdleImage

	options planner.Options
	dir     string
	timeout time.Duration
	plan    cli.Plan
	back    bool

	// misplaced describes the replicas that have returned to Swarm without their data.
	misplaced []string

	*engines
}

// NewCommand returns `orch migrate`.
func NewCommand(c *cli.Daemon, idle IdleImage) *cobra.Command {
	m := &migration{daemon: c, idleImage: idle}
	m.cmd = &cobra.Command{
		Use:   "migrate [STACK...]",
		Short: "Move stacks from a Docker Swarm on the same machines to orch",
		Long: `Move stacks from a Docker Swarm on the same machines to orch, with one restart. Run it on a machine
that is a manager of both. A service outside of stacks counts as a stack.

orch copies secrets, configs and node labels, writes STACK.orch.yaml, and saves Swarm's specs in
STACK.swarm.json. Then it removes the services in Swarm, and deploys them on the nodes that have
their data. If that fails, or after Ctrl-C, they return to Swarm. If the command was killed, run it
again in the same directory.`,
		Example: `  orch migrate --plan          # only show what would move, of all stacks, and what orch refuses
  orch migrate shop
  orch migrate proxy blog      # stacks that share a network move together
  orch migrate --back shop`,
		RunE: func(_ *cobra.Command, stacks []string) error { return m.run(stacks) },
	}
	f := m.cmd.Flags()
	m.plan.Define(m.cmd)
	f.BoolVar(&m.back, "back", false, "return the stacks to Swarm, with the saved specs")
	f.StringVar(&m.dir, "dir", ".", "`directory` for the compose files and the saved specs")
	f.BoolVar(&m.options.DiscardAnonymous, "discard-anonymous-volumes", false, "also move services whose anonymous volumes have files, and lose these files")
	f.BoolVar(&m.options.RegistryAuth, "with-registry-auth", false, "send registry credentials of docker login to the nodes")
	f.DurationVar(&m.timeout, "timeout", 5*time.Minute, "how long to wait until all tasks run in orch")
	m.cmd.MarkFlagsMutuallyExclusive("plan", "back")
	m.cmd.MarkFlagsMutuallyExclusive("dry-run", "back")
	return cli.WithAccept(m.cmd)
}

func (m *migration) run(stacks []string) (err error) {
	if len(stacks) == 0 && !m.plan.Only {
		return cli.WrongArgs(m.cmd, "the stacks to move, which `orch migrate --plan` lists")
	}
	if m.cmd.Flags().Changed("stale") || m.cmd.Flags().Changed("consistent") {
		return errors.New("orch migrate always asks the leader: leave out --stale and --consistent")
	}
	if m.timeout <= 0 {
		return fmt.Errorf("--timeout %v: give a time such as 5m", m.timeout)
	}
	if m.engines, err = connect(m.cmd, m.daemon); err != nil {
		return err
	}
	defer m.close()
	if m.plan.Only {
		return m.show(stacks)
	}
	lock := flock.New(m.dir, flock.SetFlag(os.O_RDONLY))
	if locked, err := lock.TryLock(); err != nil {
		return fmt.Errorf("--dir: %w", err)
	} else if !locked {
		return errors.New("another orch migrate runs in this directory: wait for its end")
	}
	defer lock.Close()
	batches, err := m.batches(stacks)
	if err != nil {
		return err
	}
	step := m.move
	if m.back {
		step = m.moveBack
	}
	for i, batch := range batches {
		earlier, err := findRecord(m.dir, m.swarmID, batch)
		if err == nil {
			err = step(earlier, batch)
		}
		if err != nil && i > 0 {
			return fmt.Errorf("%s: done. For %s: %w", strings.Join(slices.Concat(batches[:i]...), ", "), strings.Join(batch, ", "), err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// batches divides the named stacks into the groups that move together. Each has its own record, and can return alone.
func (m *migration) batches(stacks []string) (batches [][]string, _ error) {
	var fresh []string
	for _, name := range lists.Union(stacks) {
		r, err := findRecord(m.dir, m.swarmID, []string{name})
		switch {
		case err != nil:
			return nil, err
		case r == nil || r.Phase == returned && !m.back:
			fresh = append(fresh, name)
		case !slices.Contains(slices.Concat(batches...), name):
			batches = append(batches, slices.DeleteFunc(r.Names(), func(name string) bool { return !slices.Contains(stacks, name) }))
		}
	}
	switch {
	case len(fresh) == 0:
		return batches, nil
	case m.back || len(fresh) == 1:
		return slices.Insert(batches, 0, fresh), nil
	}
	state, move, err := m.decide(fresh) // a refusal of one group keeps all in Swarm
	if err != nil {
		if move != nil {
			move.Print(m.cmd.OutOrStdout())
		}
		return nil, err
	}
	for _, group := range planner.Groups(state) {
		if slices.Contains(fresh, group.Stacks[0]) {
			batches = append(batches, group.Stacks)
		}
	}
	return batches, nil
}

// show prints the plans for the named stacks, or for all. It fails if one has a refusal.
func (m *migration) show(stacks []string) error {
	state, err := m.survey(stacks)
	if err != nil {
		return err
	}
	groups := planner.Groups(state)
	if len(stacks) > 0 {
		selected, err := planner.Select(state, stacks)
		if err != nil {
			return err
		}
		groups = []planner.Group{selected}
	}
	if len(groups) == 0 {
		m.say("The Swarm has no services.")
	}
	var refused []string
	for i, group := range groups {
		if i > 0 {
			m.say("")
		}
		move := m.planMove(state, group)
		move.Print(m.cmd.OutOrStdout())
		for _, stack := range move.Stacks {
			m.plan.Add("stack", stack.Name, api.ActionCreated)
		}
		if len(move.Refusals) > 0 {
			refused = append(refused, group.Stacks...)
		} else {
			m.say("  To move: orch migrate %s", shell.Words(group.Stacks))
		}
	}
	if len(refused) > 0 {
		return fmt.Errorf("%s cannot move yet", strings.Join(refused, ", "))
	}
	return nil
}

// together returns an error unless the user has named all these stacks, and no others.
func (m *migration) together(named, stacks []string) error {
	if slices.Equal(lists.Union(named), stacks) {
		return nil
	}
	command := "orch migrate "
	if m.back {
		command += "--back "
	}
	return fmt.Errorf("nothing was moved: name exactly the stacks that move together: %s%s", command, shell.Words(stacks))
}

func (m *migration) ctx() context.Context { return m.cmd.Context() }

// toTheEnd returns a context that Ctrl-C does not end. An interrupted change could take effect after it was undone.
func (m *migration) toTheEnd() context.Context { return context.WithoutCancel(m.ctx()) }

func (m *migration) say(format string, args ...any) {
	fmt.Fprintf(m.cmd.OutOrStdout(), format+"\n", args...)
}

// patience limits each wait for Swarm or for containers, beyond the time that they may take to stop.
const patience = 5 * time.Minute

// await repeats check until it succeeds. After the limit, it returns the last error.
func (m *migration) await(limit time.Duration, check func() error) error {
	end, err := retry.Follower{Every: cli.ProgressInterval, Deadline: time.Now().Add(limit)}.Await(m.ctx(), check)
	if end == retry.Late {
		return fmt.Errorf("%w, after %v", err, limit)
	}
	return err
}
