package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/sysctl"
	"github.com/orch-dev/orch/tests/need"
)

// gate records the order in which ports are reserved and the data plane is told of them.
type gate struct {
	done                            []string
	planErr, reserveErr, releaseErr error
}

func (g *gate) ReservePorts(ports []uint16) error {
	g.done = append(g.done, fmt.Sprint("reserve ", ports))
	return g.reserveErr
}

func (g *gate) ReleasePorts(except []uint16) error {
	g.done = append(g.done, fmt.Sprint("release except ", except))
	return g.releaseErr
}

func (g *gate) Apply(_ context.Context, plan api.NetworkPlan) error {
	g.done = append(g.done, fmt.Sprint("answer on ", plan.Published()))
	return g.planErr
}

func (*gate) SetSilent([]netip.Addr) {}

// publishing returns a state with a service that has these ports and a virtual IP.
func publishing(ports ...api.Port) *api.Snapshot {
	next := *newCluster().snap
	next.Services = map[api.ServiceID]*api.Service{"s": {ID: "s", Spec: api.ServiceSpec{Name: "web"}, VIP: addr.Next(), Ports: ports}}
	served := assigned("a", "n1")
	served.Endpoint.State = api.EndpointReady
	next.Tasks = map[api.TaskID]*api.Task{"a": served}
	return &next
}

func gatedAgent(g *gate, ports Ports, log slog.Handler) *Agent {
	return New(Config{
		Node: "n1", Links: newMachine(), Dataplane: g, Tunnels: wires{newMachine()}, Ports: ports, Names: newMachine(),
		Gossip: newCluster(), Now: time.Now, Log: slog.New(log),
	})
}

// A port is reserved while the data plane answers on it. A failure to reserve ports is logged
// once, and does not stop the network.
func TestPortsAreReservedFirst(t *testing.T) {
	var log strings.Builder
	g := &gate{}
	a := gatedAgent(g, g, slog.NewTextHandler(&log, nil))
	web := api.Port{Published: 8080, Target: 80, Protocol: api.TCP}
	high := api.Port{Published: 40000, Target: 80, Protocol: api.TCP}
	full, readOnly := errors.New("map is full"), errors.New("read-only file system")
	for _, step := range []struct {
		name string
		view *api.Snapshot
		fail gate
		want []string
		log  string
		err  error
	}{
		{"several ports", publishing(web, high, api.Port{Published: 40000, Target: 53, Protocol: api.UDP}, api.Port{Published: 443, Target: 443, Protocol: api.TCP, Host: true}),
			gate{}, []string{"reserve [443 8080 40000]", "answer on [443 8080 40000]", "release except [443 8080 40000]"}, "", nil},
		{"the plan cannot be applied", publishing(web), gate{planErr: full}, []string{"reserve [8080]", "answer on [8080]"}, "", full},
		{"the plan can be applied again", publishing(web), gate{}, []string{"reserve [8080]", "answer on [8080]", "release except [8080]"}, "", nil},
		{"ports cannot be reserved", publishing(high), gate{reserveErr: readOnly}, []string{"reserve [40000]", "answer on [40000]", "release except [40000]"}, "cannot reserve the published ports", nil},
		{"they still cannot", publishing(high), gate{reserveErr: readOnly}, []string{"reserve [40000]", "answer on [40000]", "release except [40000]"}, "", nil},
		{"all is well", publishing(high), gate{}, []string{"reserve [40000]", "answer on [40000]", "release except [40000]"}, "", nil},
		{"the ports stay the same", publishing(high), gate{}, []string{"answer on [40000]"}, "", nil},
		{"ports cannot be released", publishing(), gate{releaseErr: readOnly}, []string{"reserve []", "answer on []", "release except []"}, "cannot reserve the published ports", nil},
	} {
		*g = step.fail
		log.Reset()
		if err := a.updateNetwork(t.Context(), shown{view: step.view}, nil); !errors.Is(err, step.err) {
			t.Errorf("%s: %v, want %v", step.name, err, step.err)
		}
		if diff := cmp.Diff(step.want, g.done); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
		if got := log.String(); !strings.Contains(got, step.log) || step.log == "" && got != "" {
			t.Errorf("%s: the log has %q, want %q", step.name, got, step.log)
		}
	}
}

// A change that does not concern the node leaves its kernel alone, unless the last plan has failed.
func TestOtherChangesAreNotApplied(t *testing.T) {
	g := &gate{}
	a := gatedAgent(g, g, slog.DiscardHandler)
	view := publishing().With([]api.Change{{}}) // begins a lineage
	remote := assigned("b", "n2")
	for _, step := range []struct {
		name    string
		state   api.TaskState
		planErr error
		applies bool
	}{
		{"the first plan", api.TaskAssigned, nil, true},
		{"a task prepares on another node", api.TaskPreparing, nil, false},
		{"it starts, and the plan fails", api.TaskStarting, errors.New("map is full"), true},
		{"it runs", api.TaskRunning, nil, true},
		{"it still runs", api.TaskRunning, nil, false},
	} {
		next := *remote
		next.Status.State = step.state
		view, *g = view.With([]api.Change{{Task: &next}}), gate{planErr: step.planErr}
		if err := a.updateNetwork(t.Context(), shown{view: view}, nil); !errors.Is(err, step.planErr) || step.applies != (len(g.done) > 0) {
			t.Errorf("%s: the kernel got %q: %v", step.name, g.done, err)
		}
	}
}

// The kernel's list has the published ports and the administrator's, whose changes survive.
// It does not matter that each step has a new process.
func TestPortsInTheKernel(t *testing.T) {
	need.Root(t)
	runtime.LockOSThread() // never unlocked: the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	const list = "/proc/sys/net/ipv4/ip_local_reserved_ports"
	admin := func(text string) func() error {
		return func() error { return os.WriteFile(list, []byte(text+"\n"), 0) }
	}
	path := filepath.Join(t.TempDir(), "sysctls.json")
	publish := func(ports ...uint16) func() error {
		return func() error {
			var all []api.Port
			for _, port := range ports {
				all = append(all, api.Port{Published: port, Target: 80, Protocol: api.TCP})
			}
			return gatedAgent(&gate{}, sysctl.New(path), slog.DiscardHandler).updateNetwork(t.Context(), shown{view: publishing(all...)}, nil)
		}
	}
	releaseAll := func() error { return sysctl.New(path).ReleasePorts(nil) }
	restore := func() error { return sysctl.New(path).Restore() }
	for _, step := range []struct {
		name string
		do   func() error
		want string
	}{
		{"the administrator reserves ports", admin("50000,60000-60010"), "50000,60000-60010"},
		{"ports are published", publish(8080, 40000, 40001), "40000-40001,50000,60000-60010"},
		{"others are published", publish(8080, 40001, 40003, 50000), "40001,40003,50000,60000-60010"},
		{"the administrator adds a port", admin("40001,40003,45000,50000,60000-60010"), "40001,40003,45000,50000,60000-60010"},
		{"one is left", publish(40001), "40001,45000,50000,60000-60010"},
		{"the administrator replaces the list", admin("45000"), "45000"},
		{"the port is reserved again", publish(40001), "40001,45000"},
		{"the node leaves", releaseAll, "45000"},
		{"the node joins again", publish(40001, 45000), "40001,45000"},
		{"all settings are restored", restore, "45000"},
	} {
		if err := step.do(); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got, err := os.ReadFile(list); err != nil || strings.TrimSpace(string(got)) != step.want {
			t.Fatalf("%s: %q is reserved, want %s: %v", step.name, got, step.want, err)
		}
	}
}

// The network is applied now and then even if nothing changes in the cluster.
func TestNetworkIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{}
		a := gatedAgent(g, g, slog.DiscardHandler)
		a.view.Set(publishing(api.Port{Published: 40000, Target: 80, Protocol: api.TCP}))
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { a.syncNetwork(ctx); done <- nil }()
		time.Sleep(3*networkInterval - time.Second)
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		once := []string{"reserve [40000]", "answer on [40000]", "release except [40000]"}
		if diff := cmp.Diff(slices.Repeat(once, 3), g.done); diff != "" {
			t.Errorf("in a little less than three intervals (-want +got):\n%s", diff)
		}
	})
}

// A new MTU does not wait for the next interval.
func TestApplyAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{}
		a := gatedAgent(g, g, slog.DiscardHandler)
		a.view.Set(publishing(api.Port{Published: 40000, Target: 80, Protocol: api.TCP}))
		go a.syncNetwork(t.Context())
		synctest.Wait()
		g.done = nil
		a.ApplyAgain()
		synctest.Wait()
		if diff := cmp.Diff([]string{"answer on [40000]"}, g.done); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

// The plan names the tunnel devices, and the managers learn of each change. A device that
// cannot be created does not stop the network.
func TestMakeTunnels(t *testing.T) {
	m := newMachine()
	a := New(Config{Node: "n1", Tunnels: wires{m}, Log: slog.New(slog.DiscardHandler)})
	for _, step := range []struct {
		name    string
		epochs  []uint64
		err     error
		want    []int
		reports bool
	}{
		{"nothing is encrypted", nil, nil, nil, false},
		{"the first device", []uint64{1}, nil, []int{41}, true},
		{"no change", []uint64{1}, nil, []int{41}, false},
		{"a second epoch", []uint64{1, 2}, nil, []int{41, 42}, true},
		{"no device can be created", []uint64{1, 2}, errors.New("no such device"), []int{0, 0}, true},
		{"encryption is off again", nil, nil, nil, true},
	} {
		m.tunnelErr = step.err
		plan := api.NetworkPlan{Tunnels: api.TunnelPlan{Epochs: step.epochs}}
		a.makeTunnels(&plan)
		if !slices.Equal(plan.Tunnels.Devices, step.want) {
			t.Errorf("%s: devices %v, want %v", step.name, plan.Tunnels.Devices, step.want)
		}
		if reports := len(a.infoChanged) > 0; reports != step.reports {
			t.Errorf("%s: reported %v, want %v", step.name, reports, step.reports)
		}
		a.infoChanged = newSignal()
	}
}
