package cmdtest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// VolumeLeader is a daemon that answers the commands about volumes. A node's ID is "id-" and its hostname.
type VolumeLeader struct {
	Volumes []api.VolumeEntry
	Role    api.Role // of all nodes
	Refuse  string   // a volume whose transfer is refused
	// Watch answers the calls that watch a transfer, counted from 1. Without it, the transfer is done at once.
	Watch func(ctx context.Context, n int, t api.Transfer, send func(*api.Transfer) error) error

	mu           sync.Mutex
	Host         string
	Mux          *rpc.Mux
	Started      []api.TransferRequest
	availability map[string]api.Availability // by hostname
	running      *api.Transfer
	watches      int
	calls        []string // that change something or wait for services
}

// Backup is the backup from which a VolumeLeader restores.
var Backup = api.VolumeBackup{ID: "0123456789abcdef", Volume: "db_data", Store: "offsite", Node: "n1", Dump: api.DumpMySQL,
	At: time.Now().Add(-90 * time.Minute), Bytes: 3 << 30, Added: 5 << 20}

// Note records a call for Called.
func (l *VolumeLeader) Note(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls = append(l.calls, fmt.Sprintf(format, args...))
}

// Serve serves the leader on a socket until the test ends.
func (l *VolumeLeader) Serve(t *testing.T) *VolumeLeader {
	l.Mux = rpc.NewMux()
	l.availability = map[string]api.Availability{"n1": api.AvailabilityActive, "n2": api.AvailabilityActive, "n3": api.AvailabilityActive}
	rpc.Serve(l.Mux, api.CallVolumes, func(context.Context, *api.VolumesRequest) (*api.VolumeList, error) {
		return &api.VolumeList{Volumes: l.Volumes}, nil
	})
	rpc.Serve(l.Mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
		return &api.ServiceList{Services: []api.ServiceEntry{{Service: api.Service{Spec: api.ServiceSpec{Name: "agent", Mode: api.ModeGlobal}}}}}, nil
	})
	rpc.Serve(l.Mux, api.CallTasks, func(context.Context, *api.TasksRequest) (*api.TaskList, error) { return &api.TaskList{}, nil })
	rpc.Serve(l.Mux, api.CallNodes, l.nodes)
	rpc.Serve(l.Mux, api.CallStartTransfer, l.start)
	rpc.ServeStream(l.Mux, api.CallWatchTransfer, l.watchTransfer)
	rpc.ServeStream(l.Mux, api.CallWatchStack, func(_ context.Context, _ *api.StackRequest, send func(*api.StackStatus) error) error {
		l.Note("await")
		failed := api.ServiceStatus{Name: "db", Desired: 1, Failures: 5} // of before the restore
		runs := api.ServiceStatus{Name: "db", Desired: 1, Running: 1, Converged: true}
		_ = send(&api.StackStatus{Services: []api.ServiceStatus{failed}})
		return send(&api.StackStatus{Services: []api.ServiceStatus{runs}})
	})
	l.Host = "unix://" + clitest.ServeLocal(t, l.Mux)
	return l
}

func (l *VolumeLeader) nodes(_ context.Context, req *api.NodesRequest) (*api.NodeList, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := &api.NodeList{}
	for _, name := range []string{"n1", "n2", "n3"} {
		if len(req.Nodes) == 0 || slices.Contains(req.Nodes, name) {
			node := api.Node{ID: api.NodeID("id-" + name), Hostname: name, Role: l.Role, State: api.NodeReady, Availability: l.availability[name]}
			list.Nodes = append(list.Nodes, api.NodeEntry{Node: node})
		}
	}
	return list, nil
}

// start takes the copies along that have the same service and node as the named one. Its own choice is n2.
func (l *VolumeLeader) start(_ context.Context, req *api.TransferRequest) (*api.Transfer, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if req.Volumes[0] == l.Refuse {
		return nil, api.Errorf(api.CodeConflict, "too little space")
	}
	if l.running != nil {
		return l.running, nil
	}
	to := "n2"
	if req.Node != "" {
		to = strings.TrimPrefix(req.Node, "id-")
	}
	named := l.Volumes[slices.IndexFunc(l.Volumes, func(v api.VolumeEntry) bool { return v.Name == req.Volumes[0] })]
	t := &api.Transfer{Kind: req.Kind, Phase: api.TransferCopying, To: api.NodeID("id-" + to), ToName: to, Services: named.UsedBy}
	for _, v := range l.Volumes {
		if v.Node == named.Node && (v.Name == named.Name || len(v.UsedBy) > 0 && slices.Equal(v.UsedBy, named.UsedBy)) {
			one := api.TransferVolume{Name: v.Name, From: api.NodeID("id-" + v.Node), FromName: v.Node, Staged: req.Content}
			if req.Kind == api.TransferRestore {
				one.Backup, t.Warnings = &Backup, []string{"n1 may be cut off"}
			}
			t.Volumes = append(t.Volumes, one)
		}
	}
	if !req.DryRun {
		t.ID = "transfer"
		l.Started, l.running = append(l.Started, *req), t
		l.calls = append(l.calls, fmt.Sprintf("%s %s to %s", req.Kind, req.Volumes[0], to))
	}
	return t, nil
}

func (l *VolumeLeader) watchTransfer(ctx context.Context, _ *api.TransferRef, send func(*api.Transfer) error) error {
	l.mu.Lock()
	if l.running == nil {
		l.mu.Unlock()
		return api.Errorf(api.CodeNotFound, "no such transfer")
	}
	l.watches++
	t, n := *l.running, l.watches
	if l.Watch == nil {
		l.running = nil
	}
	l.mu.Unlock()
	if l.Watch != nil {
		return l.Watch(ctx, n, t, send)
	}
	t.Phase = api.TransferDone
	return send(&t)
}

// Running returns the running transfer, or nil.
func (l *VolumeLeader) Running() *api.Transfer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running
}

// EndTransfer forgets the running transfer, so that the next one can start.
func (l *VolumeLeader) EndTransfer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = nil
}

// Run returns the standard output and the standard error of a command line, with its exit status.
func (l *VolumeLeader) Run(t *testing.T, orch Program, args ...string) string {
	t.Helper()
	stdout, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", l.Host}, args...)...)
	return fmt.Sprintf("%s%sexit %d", stdout, stderr, status)
}

// Called checks the calls that have changed something or waited for services.
func (l *VolumeLeader) Called(t *testing.T, want ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if diff := cmp.Diff(want, l.calls); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}
}

// CopyOn returns the copy of a volume on a node.
func CopyOn(node, name string, state api.CopyState, usedBy ...string) api.VolumeEntry {
	return api.VolumeEntry{Name: name, Node: node, State: state, UsedBy: usedBy, LastBackup: Backup.At}
}

// DrainLeader has three nodes. A drain of n1 alone would take the service db down.
func DrainLeader(t *testing.T, refuse string) *VolumeLeader {
	l := (&VolumeLeader{Refuse: refuse, Volumes: []api.VolumeEntry{
		CopyOn("n1", "db_data", api.CopyCurrent, "db"),
		CopyOn("n1", "db_logs", api.CopyCurrent, "db"),
		CopyOn("n3", "elsewhere", api.CopyCurrent),
		CopyOn("n1", "metrics", api.CopyCurrent, "agent"),
		CopyOn("n1", "older", api.CopyOld),
		CopyOn("n1", "unused", api.CopyCurrent),
	}}).Serve(t)
	rpc.Serve(l.Mux, api.CallAddresses, func(context.Context, *api.Empty) (*api.AddressList, error) { return &api.AddressList{}, nil })
	rpc.Serve(l.Mux, api.CallPlan, func(context.Context, *api.PlanRequest) (*api.Plan, error) {
		return &api.Plan{Consequences: api.Consequences{
			Waiting:  []api.WaitingTask{{Service: "db", Task: "db.1", Volume: "db_data", Node: "n1"}},
			Warnings: []string{"service db will be down: db.1 can run only on n1"},
		}}, nil
	})
	rpc.Serve(l.Mux, api.CallUpdateNode, func(_ context.Context, req *api.UpdateNodeRequest) (*api.UpdateNodeResponse, error) {
		l.Note("%s %s", req.Availability, req.Node)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.availability[req.Node] = req.Availability
		return &api.UpdateNodeResponse{}, nil
	})
	return l
}
