package recovery

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// restarted is the Raft of one of two managers, which has started without a leader. Its log has one entry.
type restarted struct {
	leader.Raft
	entry []byte
}

func (restarted) HasApplied() bool              { return false }
func (restarted) Keeps(consensus.Replayed) bool { return true }

func (restarted) Stats() consensus.Stats {
	return consensus.Stats{Peers: []consensus.Peer{{ID: "m1", Voter: true}, {ID: "m2", Voter: true}}}
}

func (r restarted) Replay(into consensus.FSM) (consensus.Replayed, error) {
	into.Apply(1, r.entry)
	return consensus.Replayed{}, nil
}

type unreachable struct{}

func (unreachable) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errors.New("no route to host")
}

// After a power cut, the survivor still names the lost managers, and the volumes that only they have. Caches do not count.
func TestSurveyAfterARestart(t *testing.T) {
	data := api.VolumeCopy{Volume: "data", Node: "m2", Hostname: "two", Slot: 1, Used: 1}
	db := api.ServiceSpec{Name: "db", Replicas: 1, Task: api.TaskSpec{Mounts: []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}}}
	cache := api.VolumeCopy{Volume: "cache", Node: "m2", Hostname: "two", Slot: 1, Used: 1}
	db.Task.Mounts = append(db.Task.Mounts, api.Mount{Type: api.MountVolume, Source: "cache", Target: "/cache", Labels: map[string]string{api.CacheLabel: "true"}})
	entry, err := store.Encode([]api.Change{
		{Cluster: &api.Cluster{ID: "c", Volumes: []api.VolumeCopy{cache, data}}}, {Service: &api.Service{ID: "db", Spec: db}},
		{Node: &api.Node{ID: "m1", Hostname: "one", Role: api.RoleManager}}, {Node: &api.Node{ID: "m2", Hostname: "two", Role: api.RoleManager}},
	})
	if err != nil {
		t.Fatal(err)
	}
	s := Survivor{
		Node: "m1", Replica: &leader.Replica{Store: store.New(), Raft: restarted{entry: entry}}, Now: time.Now,
		Peers: rpc.NewPoolOver(func(_, _ string) http.RoundTripper { return unreachable{} }),
	}
	got, err := s.Survey(t.Context(), consensus.Survived{}, api.Group{}, "")
	if err != nil {
		t.Fatal(err)
	}
	want := &api.Survey{Epoch: got.Epoch, Managers: []api.SurveyedManager{{Node: "m2", Name: "two"}}, Volumes: []api.VolumeCopy{data}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Clusters that are restored from the same backup, or from one older than the last recovery, have
// different epochs.
func TestLaterEpoch(t *testing.T) {
	now := time.Unix(2_000_000_000, 0)
	first, second := laterEpoch(now, 0), laterEpoch(now.Add(time.Minute), 0)
	if first < 1 || second <= first {
		t.Errorf("a backup of epoch 0 is restored in %d, and then in %d", first, second)
	}
	if got := laterEpoch(now, first, second); got <= second {
		t.Errorf("%d comes after %d: the clock went back", got, second)
	}
	if got := laterEpoch(time.Unix(-1, 0), 3); got != 4 {
		t.Errorf("%d comes after 3, with a clock that was never set", got)
	}
}

// A manager continues alone only if that destroys nothing.
func TestObjection(t *testing.T) {
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"m2": {ID: "m2", Hostname: "two"}}}
	own := api.Group{Epoch: 1, Term: 3, Last: 100}
	gone := api.SurveyedManager{Name: "gone"}
	with := func(g api.Group) api.SurveyedManager {
		return api.SurveyedManager{Name: "two", Answers: true, Group: g}
	}
	tests := []struct {
		name   string
		own    api.Group
		others []api.SurveyedManager
		want   string // "": none
	}{
		{"the others are gone", own, []api.SurveyedManager{gone, gone}, ""},
		{"it follows a leader", api.Group{Epoch: 1, Term: 3, Last: 100, Leader: "m2"}, []api.SurveyedManager{gone, gone}, "have a leader, two"},
		{"another does", own, []api.SurveyedManager{with(api.Group{Epoch: 1, Term: 3, Last: 90, Leader: "m2"}), gone, gone, gone}, "have a leader, two"},
		{"a quorum answers", own, []api.SurveyedManager{with(api.Group{Epoch: 1, Term: 3, Last: 90}), gone}, "2 of 3 managers answer"},
		{"another has less", own, []api.SurveyedManager{with(api.Group{Epoch: 1, Term: 3, Last: 90}), gone, gone, gone}, ""},
		{"another has more", own, []api.SurveyedManager{with(api.Group{Epoch: 1, Term: 3, Last: 101}), gone, gone, gone}, "two answers and has a longer log"},
		{"another has a later term", own, []api.SurveyedManager{with(api.Group{Epoch: 1, Term: 4, Last: 50}), gone, gone, gone}, "two answers and has a longer log"},
		{"another went on already", own, []api.SurveyedManager{with(api.Group{Epoch: 2, Term: 1, Last: 5}), gone, gone, gone}, "recovered already, on two"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := objection(snap, tt.own, tt.others)
			if (tt.want == "") != (got == "") || !strings.Contains(got, tt.want) {
				t.Errorf("it says %q, want %q", got, tt.want)
			}
		})
	}
}
