package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
)

// openAlone opens a manager that reaches no other one.
func openAlone(t *testing.T, dir string) *Replica {
	t.Helper()
	state := store.New()
	raft, err := consensus.New(consensus.Config{
		ID: "n1", Dir: dir, FSM: state, Log: slog.New(slog.DiscardHandler),
		Transport: consensus.NewStreamLayer(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("there is no other manager")
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { raft.Shutdown() })
	return &Replica{Store: state, Raft: raft}
}

// A manager that restarts without a quorum shows the end of its log, and plans from none of it.
func TestLastKnown(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot ", snapshot), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			r := openAlone(t, dir)
			commit := func(c api.Change) { _, err := r.Commit(ctx, []api.Change{c}); must(err) }
			must(r.Raft.(*consensus.Node).Bootstrap())
			_, _, err := r.Raft.WaitLeader(ctx)
			must(err)
			commit(api.Change{Service: &api.Service{ID: "removed", Spec: api.ServiceSpec{Name: "removed"}}})
			applied := []api.ServiceID(nil)
			if snapshot {
				must(r.Raft.(*consensus.Node).Compact())
				applied = []api.ServiceID{"removed"}
			}
			commit(api.Change{Service: r.Snapshot().Services["removed"], Delete: true})
			commit(api.Change{Service: &api.Service{ID: "added", Spec: api.ServiceSpec{Name: "added"}}})
			_ = r.Raft.Promote(ctx, "n2", "127.0.0.1:2") // ends the quorum, perhaps before it is committed
			must(r.Raft.(*consensus.Node).Shutdown())

			r = openAlone(t, dir)
			got := [][]api.ServiceID{api.SortedKeys(r.LastKnown().Services), api.SortedKeys(r.Snapshot().Services)}
			if diff := cmp.Diff([][]api.ServiceID{{"added"}, applied}, got); diff != "" {
				t.Errorf("the last known and the applied services (-want +got):\n%s", diff)
			}
			_, err = r.Raft.(*consensus.Node).Recover(ctx)
			must(err)
			commit(api.Change{Service: r.Snapshot().Services["added"], Delete: true})
			if left := r.LastKnown().Services; len(left) > 0 {
				t.Errorf("with a leader: %v", left)
			}
		})
	}
}
