package observe

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/history"
)

// Networks, secrets and configs have events, but not when only their numbers change.
func TestEventsOfNetworksAndFiles(t *testing.T) {
	network := func(edit func(*api.Network)) *api.Change {
		n := &api.Network{ID: "w", Name: "blog_default", Stack: "blog"}
		edit(n)
		return &api.Change{Network: n}
	}
	file := func(class api.FileClass, labels map[string]string) *api.Change {
		return &api.Change{File: &api.File{ID: "f", Class: class, Name: "key", Labels: labels, Data: []byte("secret")}}
	}
	gone := func(c *api.Change) *api.Change { next := *c; next.Delete = true; return &next }
	same := network(func(*api.Network) {})
	for i, tt := range []struct {
		before, after *api.Change
		want          []string
	}{
		{nil, same, []string{"network blog_default created: "}},
		{same, network(func(n *api.Network) { n.Number = 7 }), nil},
		{same, network(func(n *api.Network) { n.Encrypted = true }), []string{"network blog_default updated: "}},
		{same, gone(same), []string{"network blog_default removed: "}},
		{nil, file(api.ClassSecret, nil), []string{"secret key created: "}},
		{file(api.ClassConfig, nil), file(api.ClassConfig, nil), nil},
		{file(api.ClassConfig, nil), file(api.ClassConfig, map[string]string{"a": "b"}), []string{"config key updated: "}},
		{file(api.ClassConfig, nil), gone(file(api.ClassConfig, nil)), []string{"config key removed: "}},
	} {
		told := eventsOf(&api.Snapshot{}, []store.Delta{{Index: 7, Changes: []api.Change{*tt.after}, Before: []*api.Change{tt.before}}}, t0)
		if diff := cmp.Diff(tt.want, inWords(told)); diff != "" {
			t.Errorf("%d (-want +got):\n%s", i, diff)
		}
	}
}

// A manager keeps the latest events, and says from when on it has all.
func TestEventLog(t *testing.T) {
	var log eventLog
	at := func(second int) time.Time { return t0.Add(time.Duration(second) * time.Second) }
	if got := log.since(t0); got.Index != 0 {
		t.Errorf("an empty log has events up to %d", got.Index)
	}
	log.begin(5, at(0))
	const more = 10
	for i := 1; i <= keptEvents+more; i++ {
		log.add(&api.Events{Index: api.Index(5 + i), Events: []api.ClusterEvent{{At: at(i)}}})
	}
	last := keptEvents + more
	for _, tt := range []struct {
		since, count int
		kept         time.Time
	}{{last, 1, time.Time{}}, {last + 1, 0, time.Time{}}, {more, keptEvents, time.Time{}}, {more - 1, keptEvents, at(more)}} {
		got := log.since(at(tt.since))
		if len(got.Events) != tt.count || !got.Kept.Equal(tt.kept) || got.Index != api.Index(5+last) {
			t.Errorf("since %d: %d events up to %d, kept from %v", tt.since, len(got.Events), got.Index, got.Kept)
		}
	}
}

// A new manager has no events of the changes that it has copied. After a restart it has the stored
// events before those in memory, each once.
func TestStoredEvents(t *testing.T) {
	dir := t.TempDir()
	at := func(minute int) time.Time { return t0.Add(time.Duration(minute) * time.Minute) }
	worker, manager := api.Change{Node: &api.Node{ID: "me", Hostname: "n2", Role: api.RoleWorker}}, api.Change{Node: &api.Node{ID: "me", Hostname: "n2", Role: api.RoleManager}}
	created := func(name string) api.Change { return api.Change{Service: &api.Service{Spec: spec(name)}} }
	var log *eventLog
	var index api.Index
	start := func(minute int) {
		log = &eventLog{self: "me", stored: history.NewEvents(dir)}
		log.begin(index, at(minute))
	}
	apply := func(minute int, before *api.Change, c api.Change) {
		index++
		log.arrive(arrival{[]store.Delta{{Index: index, Changes: []api.Change{c}, Before: []*api.Change{before}}}, at(minute)})
	}
	flush := func(self api.Change) {
		log.flush(func() *api.Snapshot {
			return &api.Snapshot{Index: index, Nodes: map[api.NodeID]*api.Node{"me": self.Node}}
		})
	}
	start(0)
	apply(1, nil, created("copied"))
	flush(worker)
	apply(1, nil, created("also-copied"))
	apply(1, &worker, manager)
	apply(2, nil, created("before"))
	flush(manager)
	start(3)
	apply(3, nil, created("after"))
	flush(manager)
	for since, want := range map[int][]string{
		0: {"node n2 promoted: ", "service before created: ", "service after created: "},
		2: {"service before created: ", "service after created: "},
		3: {"service after created: "},
	} {
		got := log.since(at(since))
		log.addStored(got, at(since), at(9))
		if diff := cmp.Diff(want, inWords(got)); diff != "" || got.Index != index || got.Kept.Equal(at(1)) != (since == 0) || since > 0 && !got.Kept.IsZero() {
			t.Errorf("since minute %d: up to %d, kept from %v (-want +got):\n%s", since, got.Index, got.Kept, diff)
		}
	}
}
