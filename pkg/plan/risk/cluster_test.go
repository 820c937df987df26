package risk_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

var features = feature.List{volumes.New(volumes.Config{}), mirrors.New(nil), {Plan: reboot.Step}}

// cluster is a state that the real planners have made from compose files. tests/model compares forecasts with real losses.
type cluster struct {
	risk.Input
	t *testing.T
}

// newCluster returns the nodes n1, n2 and so on. It has a store and a notification target, so that no row names these.
func newCluster(t *testing.T, managers, workers int) *cluster {
	ids := 0
	c := &cluster{t: t}
	c.Input.Input = change.Input{
		Snapshot: store.New().Snapshot(), Now: time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC), Checks: features.Checks(), Steps: features.Steps(),
		NewID: func() string { ids++; return fmt.Sprintf("id%06d", ids) },
	}
	c.Notifies, c.Heartbeat, c.Stores = true, true, []risk.Store{{Name: "offsite"}}
	changes := []api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}}
	for i := 1; i <= managers+workers; i++ {
		n := &api.Node{
			ID: api.NodeID(fmt.Sprint("n", i)), Hostname: fmt.Sprint("n", i), Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
			Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Info: api.NodeInfo{EngineVersion: "28", MemoryBytes: 4 << 30, MoreVolumes: true},
		}
		if i > managers {
			n.Role = api.RoleWorker
		}
		changes = append(changes, api.Change{Node: n})
	}
	c.commit(changes, nil)
	return c
}

func (c *cluster) commit(changes []api.Change, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	c.Snapshot = store.After(c.Snapshot, changes)
}

func (c *cluster) settle() { c.Input.Input = change.Foresee(c.Input.Input, nil, nil).Input }

// deploy deploys the stack blog. The image "built" is from no registry.
func (c *cluster) deploy(files ...string) *compose.Project {
	c.t.Helper()
	var sources []compose.Source
	for i, text := range files {
		sources = append(sources, compose.Source{Name: fmt.Sprint(i, ".yaml"), Content: []byte(text)})
	}
	project, err := compose.Load(c.t.Context(), "blog", sources, compose.Options{WorkingDir: "/srv"})
	if err != nil {
		c.t.Fatalf("%v\n%s", err, strings.Join(files, "\n---\n"))
	}
	req := &api.DeployRequest{Stack: project.Stack, Services: project.Services, Mirrors: project.Mirrors}
	for _, n := range project.Networks {
		req.Networks = append(req.Networks, api.NetworkSpec(n))
	}
	for i := range req.Services {
		switch task := &req.Services[i].Task; task.Image {
		case "built:1":
			task.Pin.ID = "sha256:built"
		case "private:1":
			task.Pin.Digest, task.RegistryAuth = "sha256:pulled", &api.RegistryAuth{Token: "of a job"}
		case "public:1":
			task.Pin.Digest = "sha256:pulled"
		}
	}
	plan, err := change.Make(c.Input.Input, change.Deploy{DeployRequest: req})
	if err != nil {
		c.t.Fatal(err)
	}
	c.commit(plan.Changes, nil)
	c.settle()
	return project
}

// holders returns the fact that some nodes have the image of blog_web.
func (c *cluster) holders(nodes ...api.NodeID) map[api.NamedPin][]api.NodeID {
	return map[api.NamedPin][]api.NodeID{c.Snapshot.ServiceByName("blog_web").Spec.Task.NamedPin(): nodes}
}

func (c *cluster) editNode(id api.NodeID, edit func(*api.Node)) {
	n := *c.Snapshot.Nodes[id]
	edit(&n)
	c.commit([]api.Change{{Node: &n}}, nil)
}

// backUp records a backup of blog_db.
func (c *cluster) backUp(age time.Duration) {
	b := &api.VolumeBackup{ID: "b", Volume: "blog_db", Store: "offsite", Slot: 1, At: c.Now.Add(-age), Bytes: 100}
	b.Generation = volume.Read(c.Snapshot).Get(b.Volume).Current(1).Generation
	c.commit(volume.BackupRecords.Put(c.Snapshot, b.ID, b))
}

// backUpNothing records an empty backup of blog_db.
func (c *cluster) backUpNothing() {
	b := &api.VolumeBackup{ID: "e", Volume: "blog_db", Store: "offsite", Slot: 1, At: c.Now, VolumeEmpty: true}
	b.Generation = volume.Read(c.Snapshot).Get(b.Volume).Current(1).Generation
	c.commit(volume.BackupRecords.Put(c.Snapshot, b.ID, b))
}

// resync makes the second copy of blog_db stale.
func (c *cluster) resync() {
	m := *volume.Read(c.Snapshot).Mirror("blog_db")
	m.Current = false
	c.commit(api.Mirrors.Put(c.Snapshot, m.Volume, &m))
}

func (c *cluster) forecast() *api.RiskReport { return risk.Forecast(c.Input, find.Nodes(c.Snapshot)) }

func rows(risks []api.Risk) (lines []string) {
	for _, r := range risks {
		lines = append(lines, strings.TrimSuffix(strings.Join([]string{r.IfLost, string(r.Kind), r.Then, r.Fix}, " | "), " | "))
	}
	return lines
}

func compare[T any](t *testing.T, want, got T) {
	t.Helper()
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
