package chromium

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/stacks/releases"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// Images with a behaviour. A task of any other image prints one line, and stops when it is told to.
const (
	crashes  = "crashes:1"
	stubborn = "stubborn:1" // stops only after small.mayStop
)

// crashMessage is what a node reports for a task of the image crashes.
const crashMessage = "exited with code 3: FATAL: DATABASE_URL is not set\nstarting worker\nreading settings\nFATAL: DATABASE_URL is not set"

// small is a cluster whose leader really plans. Its three nodes only pretend to run their tasks.
type small struct {
	*site
	mayStop atomic.Bool
	deaf    atomic.Pointer[api.Node] // does not answer the manager's calls
	agent   *rpc.Mux                 // of all nodes
}

// The page during everyday work. Each step has a cluster of its own.
func TestSmallCluster(t *testing.T) {
	tab := Start(t, "")
	for _, step := range []struct {
		name string
		run  func(*testing.T, *small, *Tab)
	}{
		{"separate copies", testSeparateCopies}, {"warnings", testWarnings}, {"a paused page", testPausedPage},
		{"a declined stop", testDeclinedStop}, {"one task's restart", testTaskRestart}, {"no leader", testNoLeader},
		{"a crash", testCrash}, {"a restart is no deploy", testRestart}, {"a slow drain", testSlowDrain},
		{"the current release", testCurrentRelease}, {"a phone", testPhone},
		{"a search in a log", testLogSearch},
	} {
		t.Run(step.name, func(t *testing.T) {
			s, tab := startSmall(t), tab.For(t)
			tab.Look(Wide, false)
			tab.Open(s.link)
			tab.Await("h1", "All is well")
			step.run(t, s, tab)
		})
	}
}

func startSmall(t *testing.T) *small {
	t.Helper()
	s := &small{agent: rpc.NewMux()}
	m := &feature.Manager{
		Features: feature.List{volumes.New(volumes.Config{}), backups.New(backups.Config{}), frontdoor.New(frontdoor.Config{}), releases.New()},
		Peers:    rpc.NewPoolOver(func(addr, _ string) http.RoundTripper { return peer{s, addr} }),
	}
	s.site = newSite(t, m)
	s.commit(t, func(*api.Snapshot) []api.Change {
		changes := []api.Change{{Cluster: &api.Cluster{ID: "small", Pool: api.DefaultPool, LeaseTimeout: time.Hour}}}
		for i, role := range []api.Role{api.RoleManager, api.RoleWorker, api.RoleWorker} {
			changes = append(changes, api.Change{Node: &api.Node{
				ID: nodeID(i), Hostname: fmt.Sprint("n", i), Role: role, Availability: api.AvailabilityActive, State: api.NodeReady,
				Addr: netip.AddrFrom4([4]byte{192, 168, 0, byte(i + 1)}), APIPort: 7946,
				Info: api.NodeInfo{OS: "linux", Arch: "amd64", EngineVersion: "28", CPUs: 8, MemoryBytes: 32 << 30, Protocol: api.ThisProtocol},
			}})
		}
		return changes
	})
	rpc.Serve(s.mux, api.CallUsage, s.usage)
	rpc.Serve(s.mux, api.CallHistory, s.history)
	rpc.Serve(s.agent, api.CallVolumeSizes, func(context.Context, *api.VolumeNames) (*api.VolumeSizes, error) {
		return &api.VolumeSizes{Bytes: map[string]int64{"shop_data": 5 << 20}}, nil
	})
	rpc.ServeStream(s.agent, api.CallTaskLogs, s.taskLogs)
	s.running.Go(func() {
		_ = leader.New(m.Replica, m.Tracker, m.Features.Steps(), m.NewID, m.Rand, m.Now, m.Log).Run(t.Context())
	})
	s.running.Go(func() { s.runNodes(t.Context()) })
	s.serve(t)
	return s
}

// peer passes the manager's calls to a node, within the process.
type peer struct {
	*small
	addr string
}

func (p peer) RoundTrip(r *http.Request) (*http.Response, error) {
	if deaf := p.deaf.Load(); deaf != nil && deaf.APIAddr() == p.addr {
		return nil, rpc.Unsent(errors.New("no route to host"))
	}
	answer := recorder{httptest.NewRecorder()}
	p.agent.ServeHTTP(answer, r.WithContext(rpc.WithCaller(r.Context(), rpc.Caller{Local: true})))
	return answer.Result(), nil
}

// recorder also takes the answers of streams, which set deadlines.
type recorder struct{ *httptest.ResponseRecorder }

func (recorder) SetWriteDeadline(time.Time) error { return nil }
func (recorder) SetReadDeadline(time.Time) error  { return nil }

// runNodes sends the reports of all nodes until ctx ends.
func (s *small) runNodes(ctx context.Context) {
	for wait.Sleep(ctx, 30*time.Millisecond) {
		snap := s.Snapshot()
		for _, n := range snap.Nodes {
			_, _ = s.manager.Agents.Report(rpc.WithCaller(ctx, rpc.Caller{Local: true}), s.reportOf(snap, n)) // the next report has the same news
		}
	}
}

func (s *small) reportOf(snap *api.Snapshot, n *api.Node) *api.Report {
	info := n.Info
	report := &api.Report{Node: n.ID, Acked: snap.Index, Epoch: snap.Version().Epoch, Info: &info, Statuses: make(map[api.TaskID]api.TaskStatus)}
	for _, task := range snap.Tasks {
		if task.NodeID != n.ID {
			continue
		}
		if next := s.nextStatus(task); next != task.Status {
			next.At, next.ContainerID = time.Now().UTC(), "container"
			report.Statuses[task.ID] = next
		}
		for _, m := range task.Spec.Mounts {
			info.Volumes = slices.Compact(slices.Sorted(slices.Values(append([]string{m.Source}, info.Volumes...))))
		}
	}
	return report
}

func (s *small) nextStatus(task *api.Task) api.TaskStatus {
	status, image := task.Status, task.Spec.Image
	if task.Fetch != nil {
		status.Fetched = task.Fetch.Round
	}
	shouldStop := task.Desired == api.DesiredStop || task.Desired == api.DesiredRemove
	switch {
	case status.State.Terminal():
		status.Removed = task.Desired == api.DesiredRemove
	case shouldStop && (image != stubborn || s.mayStop.Load()):
		status.State = api.TaskShutdown
	case task.Desired != api.DesiredRun:
	case image == crashes:
		status.State, status.Message = api.TaskFailed, crashMessage
	default:
		status.State = api.TaskRunning
	}
	return status
}

func (s *small) taskLogs(_ context.Context, req *api.TaskLogsRequest, send func(*api.LogChunk) error) error {
	task := s.Snapshot().Tasks[req.Task]
	return send(&api.LogChunk{At: task.Status.At, Data: []byte("order 17 is paid\n")})
}

// service returns a service of the stack "shop".
func service(name, image string, replicas int) api.ServiceSpec {
	rules := api.UpdateConfig{Parallelism: 1, Order: api.StopFirst}
	return api.ServiceSpec{
		Name: "shop_" + name, Mode: api.ModeReplicated, Replicas: replicas, Update: rules, Rollback: rules,
		Task: api.TaskSpec{Image: image}, Restart: api.RestartPolicy{Condition: api.RestartAny, Delay: time.Hour},
	}
}

func database() api.ServiceSpec {
	spec := service("db", "db:1", 1)
	spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/data"}}
	return spec
}

// deploy deploys the stack "shop" as the user "bob", and does not wait for its tasks.
func (s *small) deploy(t *testing.T, message string, services ...api.ServiceSpec) {
	t.Helper()
	req := &api.DeployRequest{Stack: "shop", Services: services, Message: message, Resolve: api.ResolveNever}
	_, err := rpc.Do(api.WithAuthor(t.Context(), api.Author{User: "bob"}), s.client, api.CallDeploy, req)
	check(t, err)
}

// open shows a service, and waits until it has a number of running tasks, such as "2/2".
func (s *small) open(tab *Tab, service, tasks string) {
	tab.t.Helper()
	tab.Open(s.address + "/services/" + service)
	tab.Await(".top .good", tasks)
}

// nodeOf returns the node of a service's first replica.
func (s *small) nodeOf(t *testing.T, service string) *api.Node {
	t.Helper()
	snap := s.Snapshot()
	for _, task := range snap.Tasks {
		if task.ServiceName == service && task.Slot == 1 {
			return snap.Nodes[task.NodeID]
		}
	}
	t.Fatalf("%s has no task", service)
	return nil
}
