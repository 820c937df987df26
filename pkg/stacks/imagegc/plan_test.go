package imagegc

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

const day = 24 * time.Hour

// node returns a worker with its own engine, a half-full disk of 100 bytes, and a maximum age of a week.
func node(name string, images ...api.NodeImage) *engine {
	return &engine{
		&api.Node{Hostname: name, Role: api.RoleWorker, Availability: api.AvailabilityActive, Info: api.NodeInfo{OS: "linux", Arch: "x86_64"}},
		&api.NodeImages{Engine: name, Images: images, Disk: api.DiskUsage{Size: 100, Free: 50}, MaxAge: 7 * day},
	}
}

func (e *engine) with(change func(*engine)) *engine {
	change(e)
	return e
}

func full(e *engine)    { e.Disk.Free = 5 }
func off(e *engine)     { e.MaxAge = 0 }
func drain(e *engine)   { e.node.Availability = api.AvailabilityDrain }
func shared(e *engine)  { e.Engine = "shared" }
func manager(e *engine) { e.node.Role = api.RoleManager }
func roomy(e *engine)   { e.Disk.Free = 90 }
func arm(e *engine)     { e.node.Info.Arch = "aarch64" }

func unused(id string, d time.Duration) api.NodeImage {
	return api.NodeImage{ID: id, Keys: []string{id}, Removable: true, Size: 10, Unused: d}
}

func inUse(id string) api.NodeImage { return api.NodeImage{ID: id, Keys: []string{id}} }

// surveyOfRecent returns the survey of a cluster that has had a release with the built image r.
func surveyOfRecent(engines []*engine) *survey {
	snap, image := &api.Snapshot{}, api.ReleaseImage{Pin: api.ImagePin{ID: "r", Platform: api.Platform{Arch: "amd64"}}}
	return &survey{snap: snap, engines: engines, needs: needsOf(snap, []api.Release{{Images: []api.ReleaseImage{image}}})}
}

func TestRemovals(t *testing.T) {
	old := unused("r", 30*day)
	for name, tt := range map[string]struct {
		engines []*engine
		all     bool
		want    []string
	}{
		"by age":       {engines: []*engine{node("a", unused("new", day), unused("old", 7*day), inUse("used"))}, want: []string{"a old"}},
		"on request":   {engines: []*engine{node("a", unused("new", 0), old, inUse("used")).with(off)}, all: true, want: []string{"a new"}},
		"switched off": {engines: []*engine{node("a", unused("old", 30*day)).with(off).with(full)}},
		"a full disk, until it has room": {
			engines: []*engine{node("a", unused("1h", time.Hour), unused("3h", 3*time.Hour), unused("2h", 2*time.Hour)).with(full)},
			want:    []string{"a 3h", "a 2h"},
		},
		"a full disk keeps new images and releases": {engines: []*engine{node("a", unused("new", time.Minute), old).with(full)}},
		"the third copy":                       {engines: []*engine{node("a", old), node("b", old), node("c", old)}, want: []string{"c r"}},
		"a copy in use counts":                 {engines: []*engine{node("a", old), node("b", old), node("c", inUse("r"))}, want: []string{"b r"}},
		"the copy on the full disk":            {engines: []*engine{node("a", old).with(full), node("b", old), node("c", old)}, want: []string{"a r"}},
		"the drained node's copy":              {engines: []*engine{node("a", old).with(drain), node("b", old), node("c", old)}, want: []string{"a r"}},
		"not before its successor has arrived": {engines: []*engine{node("a", old).with(drain), node("b", old), node("c")}},
		"a shared engine is one copy": {
			engines: []*engine{node("a", old, unused("x", 8*day)).with(shared), node("b", old, unused("x", 8*day)).with(shared), node("c", old)},
			want:    []string{"a x"},
		},
	} {
		var got []string
		for _, p := range surveyOfRecent(tt.engines).planRemovals(tt.all) {
			got = append(got, p.node.Hostname+" "+p.image.ID)
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// No node can copy an image from another platform. So one that lacks it is no reason to keep it everywhere.
func TestRemovalsBesideAnotherPlatform(t *testing.T) {
	old := unused("r", 30*day)
	s := surveyOfService([]*engine{node("a", old), node("b", old), node("c", old).with(full), node("d").with(arm)}, nil)
	s.needs = needsOf(s.snap, []api.Release{{Images: []api.ReleaseImage{{Service: "web", Image: "web:1", Pin: api.ImagePin{Digest: "r"}}}}})
	if got := s.planRemovals(false); len(got) != 1 || got[0].node.Hostname != "c" {
		t.Errorf("%d copies are removed, want that of c", len(got))
	}
}
