package keeper

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
)

// listen opens a keeper until the test ends, and returns the path of its socket.
func listen(t *testing.T) (*Keeper, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "http", "shared", "door.sock")
	k, err := Listen(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { k.Close() })
	return k, path
}

func TestOnlyChangedListsAreSent(t *testing.T) {
	k, path := listen(t)
	door := connect(t, path, wire.FromDoor{Task: "a", Serves: true, Lists: true})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	ranges := func(text api.Sources) []netip.Prefix { return text.Ranges() }
	cdn, office := ranges("198.51.100.0/28"), ranges("192.0.2.0/24")
	for i, step := range []struct {
		lists map[api.ListName][]netip.Prefix
		sent  []api.ListName
	}{
		{map[api.ListName][]netip.Prefix{"cdn": cdn, "office": office}, []api.ListName{"cdn", "office"}},
		{map[api.ListName][]netip.Prefix{"cdn": cdn, "office": office}, nil}, // only a task changes
		{map[api.ListName][]netip.Prefix{"cdn": ranges("203.0.113.0/24"), "office": office}, []api.ListName{"cdn"}},
		{map[api.ListName][]netip.Prefix{"office": office}, []api.ListName{"cdn"}},
	} {
		plan := planOf(api.Index(i), "allow", "open", "via")
		plan.Lists, plan.TrustedLists = step.lists, []api.ListName{"cdn"}
		plan.Routes[0].Allow, plan.Routes[0].AllowLists, plan.Routes[2].Via = cdn, []api.ListName{"office"}, "list:cdn"
		plan.Services[0].Updating = i > 0
		_ = k.Apply(ended, plan, nil) // the front door reads afterwards

		change := door.hear().Plan
		door.plan = change.Apply(door.plan)
		got, want := []any{door.plan, api.SortedKeys(change.Lists), len(change.Plan.Lists)}, []any{plan, step.sent, 0}
		if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{}), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("step %d: the plan and the lists that were sent (-want +got):\n%s", i, diff)
		}
	}
}

// A front door that would ignore via gets no plan. It delays neither the node nor its successor.
func TestFrontDoorWithoutLists(t *testing.T) {
	k, path := listen(t)
	old := connect(t, path, wire.FromDoor{Task: "old", Serves: true})
	successor := connect(t, path, wire.FromDoor{Task: "new", Serves: true, Lists: true})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	applied := make(chan error)
	go func() { applied <- k.Apply(ctx, planOf(1, "blog"), []api.TaskID{"old", "new"}) }()
	successor.follow()
	if err := <-applied; err != nil {
		t.Errorf("Apply: %v", err)
	}
	k.Close()
	if heard, err := io.ReadAll(old.conn); len(heard) > 0 || err != nil {
		t.Errorf("the old front door has heard %q, %v", heard, err)
	}
}
