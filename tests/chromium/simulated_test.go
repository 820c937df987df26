package chromium

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// The size of the simulated cluster.
const nodes, services, replicas = 50, 200, 10

// simulated is a large cluster. Nodes and tasks exist only in the manager's state, and their load is made up.
type simulated struct {
	*site
	fragile atomic.Int32 // see forecast
}

func simulate(t *testing.T) *simulated {
	t.Helper()
	s := &simulated{site: newSite(t, &feature.Manager{Features: feature.List{frontdoor.New(frontdoor.Config{})}})}
	s.commit(t, nodesAndServices)
	s.commit(t, tasks)
	rpc.Serve(s.mux, api.CallUsage, s.usage)
	rpc.Serve(s.mux, api.CallHistory, s.history)
	rpc.Serve(s.mux, api.CallRisks, s.forecast)
	rpc.Serve(s.mux, api.CallNetCalls, s.calls)
	rpc.Serve(s.mux, api.CallAskFlows, noAnswers[api.NetFlowsRequest, api.NetFlows])
	rpc.Serve(s.mux, api.CallAskDrops, noAnswers[api.Empty, api.NetDrops])
	s.serve(t)
	return s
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

func (s *site) usage(_ context.Context, req *api.UsageRequest) (*api.ClusterUsage, error) {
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

func (s *site) history(ctx context.Context, req *api.HistoryRequest) (*api.History, error) {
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
