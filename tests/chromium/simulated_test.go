package chromium

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/control"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/feature/frontdoor"
	"github.com/orch-dev/orch/pkg/leader"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/seal"
	"github.com/orch-dev/orch/pkg/ui"
)

// The size of the simulated cluster.
const nodes, services, replicas = 50, 200, 10

// simulated is a real manager with a real log, and its page. Nodes and tasks exist only in its state,
// and their load is made up.
type simulated struct {
	*leader.Replica
	address, link string
	fragile       atomic.Int32 // see forecast
}

func simulate(t *testing.T) *simulated {
	t.Helper()
	log, state := slog.New(slog.DiscardHandler), store.New()
	raft, err := consensus.New(consensus.Config{
		ID: nodeID(0), Dir: t.TempDir(), FSM: state, Keys: seal.NewRing(rand.Reader), Log: log, ElectionTimeout: time.Second,
		Transport: consensus.NewStreamLayer(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("there is no other manager")
		}),
	})
	check(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() {
		running.Wait()
		check(t, raft.Shutdown())
	})
	check(t, raft.Bootstrap())
	s := &simulated{Replica: &leader.Replica{Store: state, Raft: raft}}
	s.commit(t, nodesAndServices)
	s.commit(t, tasks)

	manager := control.New(control.Config{Manager: &feature.Manager{Features: feature.List{frontdoor.New(frontdoor.Config{})}, Node: nodeID(0), Replica: s.Replica, Tracker: leader.NewTracker(), Now: time.Now, Log: log}})
	mux := rpc.NewMux()
	mux.HandlePrefix("/orch.cluster/", manager)
	rpc.Serve(mux, api.CallUsage, s.usage)
	rpc.Serve(mux, api.CallHistory, s.history)
	rpc.Serve(mux, api.CallRisks, s.forecast)
	rpc.Serve(mux, api.CallNetCalls, s.calls)
	rpc.Serve(mux, api.CallAskFlows, noAnswers[api.NetFlowsRequest, api.NetFlows])
	rpc.Serve(mux, api.CallAskDrops, noAnswers[api.Empty, api.NetDrops])
	socket := filepath.Join(t.TempDir(), "socket")
	running.Go(func() { _ = manager.Observe.RecordEvents(t.Context()) })
	running.Go(func() {
		_ = rpc.NewServer(mux, &rpc.Security{Now: time.Now}, log).ServeLocal(t.Context(), socket, "no such group")
	})
	eventually(t, func() error {
		_, err := os.Stat(socket)
		return err
	})

	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	session := ui.NewLoopback(ui.Visitor{Role: api.UserAdmin})
	page := &ui.Server{Client: rpc.NewLocalClient(socket), Sessions: session, Name: "simulated", Log: log}
	running.Go(func() { _ = page.Serve(t.Context(), l) })
	s.address = "http://" + l.Addr().String()
	s.link = s.address + "/#code=" + session.Code
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	err := try()
	for start := time.Now(); err != nil && time.Since(start) < patience; err = try() {
		time.Sleep(20 * time.Millisecond)
	}
	check(t, err)
}

func (s *simulated) commit(t *testing.T, plan func(*api.Snapshot) []api.Change) {
	t.Helper()
	eventually(t, func() error { // until the manager leads
		_, err := s.CommitPlan(t.Context(), func(snap *api.Snapshot) ([]api.Change, error) { return plan(snap), nil })
		return err
	})
}

func nodeID(i int) api.NodeID { return api.NodeID(fmt.Sprintf("node%02d", i)) }

func nodesAndServices(*api.Snapshot) []api.Change {
	changes := []api.Change{{Cluster: &api.Cluster{ID: "simulated", Pool: api.DefaultPool, LeaseTimeout: time.Minute}}}
	for i := range nodes {
		node := &api.Node{
			ID: nodeID(i), Hostname: fmt.Sprintf("n%02d", i), Role: api.RoleWorker, Availability: api.AvailabilityActive, State: api.NodeReady,
			Addr: netip.AddrFrom4([4]byte{127, 0, 1, byte(i + 1)}), Info: api.NodeInfo{CPUs: 8, MemoryBytes: 32 << 30},
		}
		if i == 0 {
			node.Role = api.RoleManager
		}
		changes = append(changes, api.Change{Node: node})
	}
	for i := range services {
		spec := api.TaskSpec{Image: fmt.Sprintf("registry.example.com/team/app%d:1.4", i), Env: []string{"PORT=8080", "LOG_LEVEL=info", "DATABASE_URL=postgres://db/app"}}
		svc := &api.Service{ID: api.ServiceID(fmt.Sprint("service", i)), Stack: fmt.Sprintf("stack%02d", i/10), Spec: api.ServiceSpec{Mode: api.ModeReplicated, Replicas: replicas, Task: spec}}
		svc.Spec.Name = fmt.Sprintf("%s_app%d", svc.Stack, i%10)
		changes = append(changes, api.Change{Service: svc})
	}
	return changes
}

func tasks(snap *api.Snapshot) (changes []api.Change) {
	for i := range services {
		svc := snap.Services[api.ServiceID(fmt.Sprint("service", i))]
		for n := i * replicas; n < (i+1)*replicas; n++ {
			changes = append(changes, api.Change{Task: &api.Task{
				ID: api.TaskID(fmt.Sprintf("task%04d", n)), ServiceID: svc.ID, ServiceName: svc.Spec.Name, Stack: svc.Stack, Slot: n%replicas + 1,
				NodeID: nodeID(n % nodes), Spec: svc.Spec.Task, SpecVersion: svc.SpecVersion,
				Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning, At: time.Now()},
				Endpoint: api.Endpoint{Addr: netip.AddrFrom4([4]byte{10, 128, byte(n >> 8), byte(n)}), State: api.EndpointReady},
			}})
		}
	}
	return changes
}

// load returns the made-up load of the ith object.
func load(i int, at time.Time) api.Usage {
	wave := (1.2 + math.Sin(float64(i)+float64(at.Unix())/90)) * float64(1+i%7) / 3
	return api.Usage{CPU: wave, Memory: int64(wave * (1 << 30)), Connections: int(100 * wave), NewConnections: 20 * wave, Handshake: time.Duration(1e6 * wave)}
}

func (s *simulated) usage(_ context.Context, req *api.UsageRequest) (*api.ClusterUsage, error) {
	snap, usage := s.Snapshot(), &api.ClusterUsage{At: time.Now()}
	for i, n := range api.Sorted(snap.Nodes) {
		usage.Nodes = append(usage.Nodes, api.NodeUsage{ID: n.ID, Name: n.Hostname, Usage: load(i, usage.At), CPUs: n.Info.CPUs, MemoryTotal: n.Info.MemoryBytes,
			Disks: []api.DiskUsage{{Path: "/var/lib/docker", Size: 100 << 30, Free: int64(20+i) << 30}}})
	}
	for i, svc := range api.Sorted(snap.Services) {
		usage.Services = append(usage.Services, api.ServiceUsage{ID: svc.ID, Name: svc.Spec.Name, Usage: load(i, usage.At)})
	}
	for i, t := range api.Sorted(snap.Tasks) {
		if req.Tasks {
			usage.Tasks = append(usage.Tasks, api.TaskUsage{ID: t.ID, Name: t.Name(), Service: t.ServiceName, Usage: load(i, usage.At)})
		}
	}
	return usage, nil
}

func (s *simulated) history(ctx context.Context, req *api.HistoryRequest) (*api.History, error) {
	names, history := req.Names, &api.History{Step: max(10*time.Second, req.Span/360)}
	if now, _ := s.usage(ctx, &api.UsageRequest{}); names == nil && req.Kind == api.KindNode {
		for _, n := range now.Nodes {
			names = append(names, n.Name)
		}
	} else if names == nil {
		for _, svc := range now.Services {
			names = append(names, svc.Name)
		}
	}
	for i, name := range names {
		series := api.Series{Name: name}
		for at := time.Now().Add(-req.Span); time.Since(at) > 0; at = at.Add(history.Step) {
			series.Points = append(series.Points, api.Point{At: at, Usage: load(i, at), Disk: 0.4, Tasks: replicas})
		}
		history.Series = append(history.Series, series)
	}
	return history, nil
}
