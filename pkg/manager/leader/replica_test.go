package leader

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/orch-dev/orch/pkg/api"
)

func TestUpdateRetriesAfterConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		ctx := context.Background()
		if _, err := r.Commit(ctx, []api.Change{{Network: &api.Network{ID: "n", Name: "n"}}}); err != nil {
			t.Fatal(err)
		}
		calls := 0
		_, err := r.CommitPlan(ctx, func(s *api.Snapshot) ([]api.Change, error) {
			if calls++; calls == 1 { // a conflicting change
				other := *s.Networks["n"]
				other.Internal = true
				if _, err := r.Commit(ctx, []api.Change{{Network: &other}}); err != nil {
					return nil, err
				}
			}
			next := *s.Networks["n"]
			next.Number = 7
			return []api.Change{{Network: &next}}, nil
		})
		if got := r.Snapshot().Networks["n"]; err != nil || calls != 2 || !got.Internal || got.Number != 7 {
			t.Errorf("after %d calls: %+v, %v; want both changes after 2 calls", calls, got, err)
		}
	})
}

func TestUpdateReturnsPlanError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		want := errors.New("refused")
		if _, err := r.CommitPlan(context.Background(), func(*api.Snapshot) ([]api.Change, error) { return nil, want }); !errors.Is(err, want) {
			t.Errorf("got %v", err)
		}
	})
}

// An update that panics does not block later ones. The server survives the panic.
func TestUpdatePanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		func() {
			defer func() { _ = recover() }()
			_, _ = r.CommitPlan(context.Background(), func(*api.Snapshot) ([]api.Change, error) { panic("a defect") })
		}()
		if !r.planning.TryLock() {
			t.Fatal("the lock is still held")
		}
		r.planning.Unlock()
	})
}

// An unreachable manager is certainly not added.
func TestAddUnreachableManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		node := &api.Node{ID: "n2", Addr: netip.MustParseAddr("192.0.2.2"), APIPort: 2377}
		if err := r.AddToGroup(context.Background(), node); api.CodeOf(err) != api.CodeInvalid {
			t.Errorf("code %s: %v", api.CodeOf(err), err)
		}
	})
}
