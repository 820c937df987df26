package webui

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// The leader wakes when a session ends, and then removes it.
func TestDropEnded(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	sessions := []api.UISession{{Expires: now.Add(time.Hour)}, {Expires: now.Add(time.Minute)}}
	snap := &api.Snapshot{Cluster: &api.Cluster{UI: &api.UISettings{Port: 1, Sessions: sessions}}}
	changes, wake := dropEnded(snap, now, nil)
	if len(changes) > 0 || !wake.Equal(sessions[1].Expires) {
		t.Fatalf("while both last: %v, wakes at %v", changes, wake)
	}
	changes, wake = dropEnded(snap, wake, nil)
	if diff := cmp.Diff(&api.UISettings{Port: 1, Sessions: sessions[:1]}, snap.With(changes).Cluster.UI); diff != "" || !wake.Equal(sessions[0].Expires) {
		t.Errorf("after the first has ended: wakes at %v, with (-want +got):\n%s", wake, diff)
	}
}
