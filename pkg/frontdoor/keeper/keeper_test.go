package keeper

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
)

// frontDoor is a process that says what a test tells it to.
type frontDoor struct {
	t    *testing.T
	conn net.Conn
	in   *json.Decoder
	plan *api.DoorPlan
}

func connect(t *testing.T, path string, hello wire.FromDoor) *frontDoor {
	t.Helper()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	d := &frontDoor{t, conn, json.NewDecoder(conn), &api.DoorPlan{}}
	d.say(hello)
	return d
}

func (d *frontDoor) say(m wire.FromDoor) {
	d.t.Helper()
	if err := json.NewEncoder(d.conn).Encode(m); err != nil {
		d.t.Fatal(err)
	}
}

func (d *frontDoor) hear() wire.ToDoor {
	d.t.Helper()
	var m wire.ToDoor
	if err := d.in.Decode(&m); err != nil {
		d.t.Fatal(err)
	}
	return m
}

// follow applies the next plan and confirms it.
func (d *frontDoor) follow() {
	d.t.Helper()
	m := d.hear()
	if m.Plan == nil {
		d.t.Fatalf("got %+v, want a plan", m)
	}
	d.plan = m.Plan.Apply(d.plan)
	d.say(wire.FromDoor{Applied: m.Plan.Number})
}

func planOf(index api.Index, names ...string) *api.DoorPlan {
	p := &api.DoorPlan{Version: api.Version{Index: index}}
	for _, name := range names {
		p.Routes = append(p.Routes, api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: name + ".example.com", Port: 80}, Service: name})
		p.Services = append(p.Services, api.DoorService{Name: name, Backends: []api.DoorBackend{{Task: "t", Addr: netip.MustParseAddr("10.0.0.1")}}})
	}
	return p
}

func TestKeeper(t *testing.T) {
	path := filepath.Join(t.TempDir(), "http", "shared", "door.sock")
	open := func() *Keeper {
		k, err := Listen(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	k := open()
	t.Cleanup(func() { k.Close() })
	if info, err := os.Stat(filepath.Dir(filepath.Dir(path))); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("other users of the node can reach the socket: %v, %v", info.Mode(), err)
	}
	apply := func(plan *api.DoorPlan, limit time.Duration) chan error {
		done := make(chan error, 1)
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		go func() {
			defer cancel()
			done <- k.Apply(ctx, plan, []api.TaskID{"a"})
		}()
		return done
	}
	const long, short = time.Minute, 50 * time.Millisecond

	// A front door gets its secrets first.
	first := apply(planOf(1, "blog", "shop"), long)
	a := connect(t, path, wire.FromDoor{Task: "a", Lists: true})
	k.SetSecrets(&api.DoorSecrets{Users: map[string][]byte{"staff": []byte("x"), "old": []byte("x")}})
	if m := a.hear(); m.Secrets == nil || len(m.Secrets.Users) != 2 {
		t.Fatalf("got %+v, want the secrets", m)
	}
	a.follow()
	if err := <-first; err != nil {
		t.Fatal(err)
	}

	// Then only what changes.
	next := planOf(2, "blog", "shop", "wiki")
	second := apply(next, long)
	a.follow()
	if err := <-second; err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(next, a.plan, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" {
		t.Errorf("plan (-want +got):\n%s", diff)
	}
	k.SetSecrets(&api.DoorSecrets{Update: true, Users: map[string][]byte{"old": nil}})
	if m := a.hear(); m.Secrets == nil || !m.Secrets.Update || len(m.Secrets.Users) != 1 {
		t.Errorf("got %+v, want one change of the secrets", m)
	}
	if err := <-apply(planOf(3, "blog", "shop", "wiki"), long); err != nil { // the same but for its version
		t.Error(err)
	}

	// One that does not answer delays one plan, not all.
	if err := <-apply(planOf(4, "blog"), short); err == nil {
		t.Error("a plan counts as applied without an answer")
	}
	if err := <-apply(planOf(5, "shop"), long); err != nil {
		t.Error(err)
	}
	a.follow()
	for a.plan.Version.Index < 5 {
		a.follow()
	}

	// The next daemon learns of it again.
	if err := k.Close(); err != nil {
		t.Fatal(err)
	}
	k = open()
	again := apply(planOf(6, "blog"), long)
	a = connect(t, path, wire.FromDoor{Task: "a", Serves: true, Lists: true})
	a.follow()
	if err := <-again; err != nil {
		t.Error(err)
	}
	if _, err := a.conn.Write([]byte(`{"later":"than this version"}` + "\n")); err != nil {
		t.Fatal(err)
	}
	a.say(wire.FromDoor{Stats: &api.DoorStats{Connections: 3}})
	for k.Stats()["a"].Connections != 3 {
		time.Sleep(time.Millisecond)
	}
	if err := <-apply(planOf(7, "blog"), long); err != nil {
		t.Error("after an unknown message:", err)
	}
}
