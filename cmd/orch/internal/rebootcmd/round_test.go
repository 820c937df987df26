package rebootcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/rpc"
)

// site has three machines, and a leader with the real records of a round. tests/model has the leader's waits, and
// tests/hosts has real machines.
type site struct {
	mu       sync.Mutex
	snap     *api.Snapshot
	machines []*fakeMachine
	events   []string
}

type fakeMachine struct {
	facts
	site         *site
	offUntil     time.Time
	bootTime     time.Duration
	commandError error
	afterReboot  func()
	isWorker     bool // whatever its facts say
}

func newSite() *site {
	s := &site{snap: store.New().Snapshot()}
	for _, name := range []string{"n1", "n2", "n3"} {
		n := &api.Node{ID: api.NodeID(name), Hostname: name, Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive}
		s.snap = store.After(s.snap, []api.Change{{Node: n}})
		s.machines = append(s.machines, &fakeMachine{facts: facts{Node: n.ID, Boot: "boot"}, site: s, bootTime: 2 * time.Minute, afterReboot: func() {}})
	}
	return s
}

func (m *fakeMachine) String() string { return string(m.Node) }
func (*fakeMachine) Close()           {}

func (m *fakeMachine) Look(context.Context) (facts, error) {
	if time.Now().Before(m.offUntil) {
		return facts{}, remote.ErrUnreachable
	}
	return m.facts, nil
}

// note records an action, which must find only this node drained.
func (m *fakeMachine) note(action string) {
	if drained := m.site.drained(); drained != m.String() {
		action += " (drained: " + drained + ")"
	}
	m.site.events = append(m.site.events, action+" "+m.String())
}

func (m *fakeMachine) RunCommand(_ context.Context, command string) error {
	m.note(command)
	return m.commandError
}

func (m *fakeMachine) Reboot(context.Context, string) error {
	m.note("reboot")
	m.Boot, m.Required, m.offUntil = m.Boot+"+", false, time.Now().Add(m.bootTime)
	m.afterReboot()
	return nil
}

func (m *fakeMachine) Unlock(_ context.Context, key string) error {
	m.note(key)
	m.Locked = false
	return nil
}

func (m *fakeMachine) UnlockKey(context.Context) (string, error) {
	if m.isWorker || m.Locked {
		return "", errors.New("this node is not a manager")
	}
	return "unlock", nil
}

func (s *site) nodes(_ context.Context, req *api.NodesRequest) (*api.NodeList, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &api.NodeList{Nodes: []api.NodeEntry{{Node: *s.snap.Nodes[api.NodeID(req.Nodes[0])]}}}, nil
}

func (s *site) drained() (names string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range api.Sorted(s.snap.Nodes) {
		if n.Availability == api.AvailabilityDrain {
			names += n.Hostname
		}
	}
	return names
}

func (s *site) plan(_ context.Context, req *api.RebootPlanRequest) (*api.RebootPlan, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := reboot.RoundFor(s.snap, "", req.Job, time.Now())
	if err != nil {
		return nil, err
	}
	plan := &api.RebootPlan{}
	for _, id := range lists.Without(req.Nodes, r.Done) {
		turn := api.RebootTurn{Node: id, Hostname: string(id)}
		if id == r.Turn.Node {
			turn.Begun, turn.Boot = true, r.Turn.Boot
		}
		plan.Turns = append(plan.Turns, turn)
	}
	return plan, nil
}

func (s *site) step(_ context.Context, req *api.RebootRequest) (*api.RebootProgress, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changes, err := reboot.PlanStep(s.snap, req, false, api.Author{User: "ada"}, time.Now())
	s.snap = store.After(s.snap, changes)
	return &api.RebootProgress{}, err
}

// run runs the command for some machines, or for all.
func (s *site) run(ctx context.Context, opt options, machines ...*fakeMachine) error {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallPlanReboots, s.plan)
	rpc.Serve(mux, api.CallReboot, s.step)
	rpc.Serve(mux, api.CallNodes, s.nodes)
	rpc.Serve(mux, api.CallClusterSettings, func(context.Context, *api.Empty) (*api.ClusterSettings, error) {
		return &api.ClusterSettings{Autolock: true}, nil
	})
	rpc.Serve(mux, api.CallUnlockKey, func(context.Context, *api.UnlockKeyRequest) (*api.UnlockKey, error) {
		return &api.UnlockKey{Key: "unlock"}, nil
	})
	if len(machines) == 0 {
		machines = s.machines
	}
	var all targets
	for _, m := range machines {
		all = append(all, &target{machine: m, facts: m.facts, isConfirmed: !m.isWorker})
	}
	opt.patience = 15 * time.Minute
	r := newRound(rpc.NewHandlerClient(mux), all, opt, io.Discard)
	plan, err := r.plan(ctx)
	if err != nil {
		return err
	}
	return r.run(ctx, plan)
}

// want checks the result of a run, and forgets its events.
func (s *site) want(t *testing.T, err error, failure, events, drained string) {
	t.Helper()
	if (err == nil) != (failure == "") || !strings.Contains(fmt.Sprint(err), failure) {
		t.Errorf("the error is %v, want %q", err, failure)
	}
	if got := strings.Join(s.events, ", "); got != events || s.drained() != drained {
		t.Errorf("%q has happened, and %q is drained; want %q and %q", got, s.drained(), events, drained)
	}
	s.events = nil
}

func TestRound(t *testing.T) {
	patch := options{command: "patch"}
	for name, test := range map[string]func(*testing.T, *site){
		"a finished round begins anew": func(t *testing.T, s *site) {
			for range 2 {
				s.want(t, s.run(t.Context(), options{}), "", "reboot n1, reboot n2, reboot n3", "")
			}
		},
		"only where required": func(t *testing.T, s *site) {
			s.machines[1].Required = true
			s.want(t, s.run(t.Context(), options{ifRequired: true}), "", "reboot n2", "")
			s.machines[2].Required = true
			s.want(t, s.run(t.Context(), options{ifRequired: true, command: "patch"}), "", "patch n1, patch n2, patch n3, reboot n3", "")
		},
		"a machine cannot tell whether it is required": func(t *testing.T, s *site) {
			s.machines[1].Unsure = true
			s.want(t, s.run(t.Context(), options{ifRequired: true}), "n2 cannot tell", "", "")
			s.want(t, s.run(t.Context(), options{ifRequired: true, command: "patch"}), "n2 cannot tell", "patch n1, patch n2", "")
		},
		"the command fails": func(t *testing.T, s *site) {
			s.machines[1].commandError = &remote.ScriptError{Status: 100, Stderr: "no space"}
			s.want(t, s.run(t.Context(), patch), "no space", "patch n1, reboot n1, patch n2", "")
			s.machines[1].commandError = nil
			s.want(t, s.run(t.Context(), patch), "", "patch n2, reboot n2, patch n3, reboot n3", "")
		},
		"the connection breaks during the command": func(t *testing.T, s *site) {
			s.machines[0].commandError = remote.ErrBroken
			s.want(t, s.run(t.Context(), patch), "stays drained", "patch n1", "n1")
			s.want(t, s.run(t.Context(), patch, s.machines[1]), "has not finished n1", "", "n1")
		},
		"a machine returns late": func(t *testing.T, s *site) {
			s.machines[1].bootTime = time.Hour
			s.want(t, s.run(t.Context(), options{}), "has not returned within 15m", "reboot n1, reboot n2", "n2")
			time.Sleep(time.Hour)
			s.want(t, s.run(t.Context(), options{}), "", "reboot n3", "")
		},
		"a second run": func(t *testing.T, s *site) {
			second := make(chan error, 1)
			time.AfterFunc(2*reboot.RunLease, func() { second <- s.run(t.Context(), options{}, s.machines[2]) })
			s.want(t, s.run(t.Context(), options{}, s.machines[0]), "", "reboot n1", "")
			s.want(t, <-second, "ada runs `orch cluster reboot` already", "", "")
		},
		"a locked manager": func(t *testing.T, s *site) {
			s.machines[0].afterReboot = func() { s.machines[0].Locked = true }
			s.want(t, s.run(t.Context(), options{}, s.machines[0]), "", "reboot n1, unlock n1", "")
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newSite()) }) })
	}
}

func TestWorkerGetsNoUnlockKey(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *site, *fakeMachine){
		"it says that it is locked": func(t *testing.T, s *site, worker *fakeMachine) {
			s.want(t, s.run(t.Context(), options{}, worker), "only a manager gets that key", "reboot n3", "n3")
			s.want(t, s.run(t.Context(), options{}, worker), "only a manager gets that key", "", "n3")
		},
		"it says that it is a manager": func(t *testing.T, s *site, worker *fakeMachine) {
			worker.Node = "n1"
			s.want(t, s.run(t.Context(), options{}, worker), "cannot show that it is the manager n1", "", "")
		},
		"it says that it is a locked manager": func(t *testing.T, s *site, worker *fakeMachine) {
			worker.Node, worker.Locked = "n1", true
			s.want(t, s.run(t.Context(), options{}, worker), "cannot show that it is the manager n1", "", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite()
				worker := s.machines[2]
				s.snap.Nodes[worker.Node].Role, worker.isWorker = api.RoleWorker, true
				worker.afterReboot = func() { worker.Locked = true }
				test(t, s, worker)
			})
		})
	}
}

// A manager that an interrupted run has left locked cannot show the key. It gets the key if it is at the manager's address.
func TestRepeatedRunUnlocksAManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite()
		manager, worker := s.machines[0], s.machines[2]
		ctx, interrupt := context.WithCancel(t.Context())
		manager.afterReboot = func() {
			manager.Locked = true
			interrupt()
		}
		s.want(t, s.run(ctx, options{}, manager), "interrupted", "reboot n1", "n1")

		worker.facts, worker.isWorker = facts{Node: manager.Node, Boot: "another", Locked: true}, true
		s.want(t, s.run(t.Context(), options{}, worker, manager), "cannot show that it is the manager n1", "", "n1")
		s.want(t, s.run(t.Context(), options{}, worker), "cannot show that it is the manager n1", "", "n1")
		s.want(t, s.run(t.Context(), options{}, manager), "", "unlock n1", "")
	})
}

func TestDestinationLeadsToANode(t *testing.T) {
	known := map[string]string{"192.0.2.1": "root@one", "192.0.2.2": "root@two"}
	for destination, want := range map[string]bool{
		"root@one": true, "root@192.0.2.1": true, "ssh://root@192.0.2.1:22": true,
		"root@two": false, "root@192.0.2.11": false, "192.0.2.1@two": false,
	} {
		if got := leadsTo(destination, netip.MustParseAddr("192.0.2.1"), known); got != want {
			t.Errorf("%s: %t", destination, got)
		}
	}
}
