package contexts

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestCompromisedMachineIsNoDestination(t *testing.T) {
	store := stored(t, []string{"192.0.2.1:2377"}, nil)
	err := store.Update("work", func(r *Access) { r.SSH = map[string]string{"192.0.2.1": "root@one", "192.0.2.2": "root@two"} })
	if err != nil {
		t.Fatal(err)
	}
	o, err := store.Open("work")
	if err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{"192.0.2.1", "192.0.2.2"} { // the last destination stays
		if err := o.Avoid([]api.CompromisedNode{{ID: "lost", Addr: netip.MustParseAddr(addr)}}); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff([]string{"root@two"}, load(t, store).Destinations()); diff != "" {
			t.Errorf("after %s, the stored destinations (-want +got):\n%s", addr, diff)
		}
		if diff := cmp.Diff([]string{"192.0.2.2"}, api.SortedKeys(o.tunnel.hosts)); diff != "" {
			t.Errorf("after %s, the machines in use (-want +got):\n%s", addr, diff)
		}
	}
}

func TestRetiredMachineIsNoDestination(t *testing.T) {
	store := stored(t, []string{"192.0.2.1:2377"}, nil)
	err := store.Update("work", func(r *Access) { r.SSH = map[string]string{"192.0.2.1": "root@one", "192.0.2.2": "root@two"} })
	if err != nil {
		t.Fatal(err)
	}
	for i, addr := range []string{"192.0.2.9", "192.0.2.1", "192.0.2.2"} { // the last destination stays
		o, err := store.Open("work")
		if err != nil {
			t.Fatal(err)
		}
		if err := o.ForgetSSH(netip.MustParseAddr(addr)); (err != nil) != (i == 2) {
			t.Errorf("%s: %v", addr, err)
		}
		o.LearnManagers() // as at the end of each command
	}
	if diff := cmp.Diff([]string{"root@two"}, load(t, store).Destinations()); diff != "" {
		t.Errorf("the stored destinations (-want +got):\n%s", diff)
	}
}
