package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/converge"
	"github.com/orch-dev/orch/cmd/orch/internal/migrate/planner"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/rpc"
)

// move moves stacks to orch, or continues the run of an earlier record, which may be nil.
func (m *migration) move(earlier *record, stacks []string) error {
	if earlier != nil && earlier.Phase != returned {
		if done, err := m.resume(earlier, stacks); done || err != nil {
			return err
		}
	}
	move, err := m.prepare(earlier, stacks)
	if err != nil {
		return err
	}
	r, err := m.writeRecord(move, earlier)
	if err != nil {
		return err
	}
	return m.handOver(r)
}

// resume finishes an earlier run. It returns false if the stacks are in Swarm, so that a new move can begin.
func (m *migration) resume(r *record, stacks []string) (done bool, _ error) {
	if r.Phase == returning {
		m.say("finishing the return of %s to Swarm first", names(r))
		return false, m.giveBack(r)
	}
	list, err := m.manager.ServiceList(m.ctx(), client.ServiceListOptions{})
	if err != nil {
		return false, err
	}
	removed := slices.ContainsFunc(r.Services(), func(s *planner.Service) bool {
		return !slices.ContainsFunc(list.Items, func(o swarm.Service) bool { return o.Spec.Name == s.Spec.Name })
	})
	if !removed {
		return false, nil
	}
	if err := m.together(stacks, r.Names()); err != nil {
		return true, err
	}
	if r.Phase == moved {
		m.say("%s: moved to orch already", names(r))
		return true, nil
	}
	m.say("continuing the move of %s", names(r))
	return true, m.handOver(r)
}

// prepare copies what the stacks need, and returns their plan. It changes no service.
func (m *migration) prepare(earlier *record, stacks []string) (*planner.Move, error) {
	state, move, err := m.decide(stacks)
	if move != nil {
		move.Print(m.cmd.OutOrStdout())
	}
	if err != nil {
		return nil, err
	}
	if err := checkFiles(m.dir, move, earlier); err != nil {
		return nil, fmt.Errorf("nothing was moved: %w", err)
	}
	if err := m.readSecrets(state, move); err != nil {
		return nil, fmt.Errorf("nothing was moved: read the secrets: %w", err)
	}
	if err := m.copyObjects(move); err != nil {
		return nil, fmt.Errorf("nothing was moved: %w", err)
	}
	// Tasks may have moved meanwhile, and only now the leader can place them.
	if _, move, err = m.decide(stacks); move != nil && err != nil {
		return nil, fmt.Errorf("nothing was moved:\n%s", strings.Join(move.Refusals, "\n"))
	}
	return move, err
}

// decide plans the move of exactly these stacks. With refusals, it returns the plan and an error.
func (m *migration) decide(stacks []string) (*planner.State, *planner.Move, error) {
	state, err := m.survey(stacks)
	if err != nil {
		return nil, nil, err
	}
	group, err := planner.Select(state, stacks)
	if err != nil {
		return nil, nil, fmt.Errorf("%w. To finish or undo an earlier run, name its directory with --dir", err)
	}
	if err := m.together(stacks, group.Stacks); err != nil {
		return nil, nil, fmt.Errorf("%w\n%s", err, strings.Join(group.Links, "\n"))
	}
	move := m.planMove(state, group)
	if len(move.Refusals) > 0 {
		return state, move, errors.New("nothing was moved: see the lines marked as refused")
	}
	return state, move, nil
}

// copyObjects creates what belongs to no stack.
func (m *migration) copyObjects(move *planner.Move) error {
	for _, f := range move.Files {
		if _, err := cli.Call(m.cmd, m.daemon, api.CallCreateFile, &api.CreateFileRequest{Spec: f.Spec}); err != nil {
			return fmt.Errorf("copy the %s: %w", f.Spec, err)
		}
	}
	for _, n := range move.Networks {
		if _, err := cli.Call(m.cmd, m.daemon, api.CallCreateNetwork, &api.CreateNetworkRequest{Spec: n}); err != nil {
			return fmt.Errorf("create the network %s: %w", n.Name, err)
		}
	}
	for _, labels := range move.Labels {
		if _, err := cli.Call(m.cmd, m.daemon, api.CallUpdateNode, &labels); err != nil {
			return fmt.Errorf("copy the labels of %s: %w", labels.Node, err)
		}
	}
	return nil
}

// handOver takes the services from Swarm and deploys them. After a failure or Ctrl-C it returns them.
func (m *migration) handOver(r *record) error {
	if err := m.reachesData(r); err != nil {
		return err
	}
	err := m.removeFromSwarm(r)
	if err == nil {
		err = m.deploy(r)
	}
	if err == nil {
		for _, stack := range r.Stacks {
			m.say("%s runs in orch. To change it: orch deploy -c %s", stack.Name, shell.Word(filepath.Join(m.dir, stack.FileName())))
		}
		err := r.save(moved)
		for _, warning := range m.firewallWarnings(r.Services()) {
			m.say("Warning: %s", warning)
		}
		return err
	}
	if m.ctx().Err() != nil {
		err = errors.New("interrupted")
	}
	m.say("%s: the move has failed: %v", names(r), err)
	m.cmd.SetContext(m.toTheEnd())
	if failed := m.giveBack(r); failed != nil {
		return fmt.Errorf("the move has failed (%w), and %w", err, failed)
	}
	return fmt.Errorf("%s returned to Swarm, because the move has failed: %w", names(r), err)
}

// reachesData returns an error if a node with data cannot be asked whether a container still writes there.
func (m *migration) reachesData(r *record) error {
	for _, s := range r.Services() {
		for _, at := range slices.Concat(s.Tasks, s.Slots()) {
			if s.HasData && m.inSwarm(at.SwarmNode) == nil {
				return fmt.Errorf("%s has data on %s, which is no ready node of both the Swarm and orch: bring the node back first", s.Spec.Name, at.Hostname)
			}
		}
	}
	return nil
}

// removeFromSwarm removes the services, and waits until their containers have stopped on all nodes.
func (m *migration) removeFromSwarm(r *record) error {
	for _, s := range r.Services() {
		if err := m.ctx().Err(); err != nil {
			return err
		}
		m.say("removing %s from Swarm", s.Spec.Name)
		if _, err := m.manager.ServiceRemove(m.toTheEnd(), s.ID, client.ServiceRemoveOptions{}); err != nil && !cerrdefs.IsNotFound(err) {
			return fmt.Errorf("remove %s from Swarm: %w", s.Spec.Name, err)
		}
	}
	for _, s := range r.Services() {
		if err := m.awaitStopped(s); err != nil {
			return err
		}
	}
	return nil
}

// awaitStopped waits until no container of a removed service of Swarm runs.
func (m *migration) awaitStopped(s *planner.Service) error {
	return m.await(patience+stopGrace(s), func() error { return m.noneRuns(m.ctx(), labelService+"="+s.Spec.Name) })
}

func stopGrace(s *planner.Service) time.Duration {
	if grace := s.Spec.TaskTemplate.ContainerSpec.StopGracePeriod; grace != nil {
		return *grace
	}
	return 0
}

// portPatience is how long an engine may go on listening on a port of a removed service.
const portPatience = 20 * time.Second

// send deploys a stack. again is set if an earlier run has done that.
func (m *migration) send(stack *planner.Stack, again bool) (res *api.DeployResponse, _ error) {
	req, errRequest := m.request(stack)
	orch, err := m.daemon.Client()
	if err := cmp.Or(errRequest, err, m.ctx().Err()); err != nil {
		return nil, err
	}
	if again { // orch may have moved volumes since
		req.Homes = nil
	}
	waited := m.await(portPatience, func() error {
		res, err = rpc.Do(m.toTheEnd(), orch, api.CallDeploy, req)
		if ids := api.Unaccepted(err); len(ids) > 0 { // the stack goes on as Swarm has run it, and is down until then
			res, err = rpc.Do(api.Accept(m.toTheEnd(), ids...), orch, api.CallDeploy, req)
		}
		if api.CodeOf(err) == api.CodeConflict || api.CodeOf(err) == api.CodeUnavailable {
			return err
		}
		return nil
	})
	return res, cmp.Or(err, waited)
}

// deploy deploys all stacks, and then waits for them: a task may need a service of a later stack.
func (m *migration) deploy(r *record) error {
	deployed, err := m.deployed(r)
	if err != nil {
		return err
	}
	var goals []converge.Goal
	for _, stack := range r.Stacks {
		res, err := m.send(stack, slices.Contains(deployed, stack.Name))
		if err != nil {
			return err
		}
		cli.PrintWarnings(m.cmd, res.Warnings)
		goals = append(goals, converge.GoalOfDeploy(stack.Name, res))
	}
	wait := converge.Flags{Timeout: m.timeout}
	for _, goal := range goals {
		if err := wait.Await(m.cmd, m.daemon, goal); err != nil {
			return err
		}
	}
	return nil
}

func names(r *record) string { return strings.Join(r.Names(), ", ") }
