package contexts

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRoutes(t *testing.T) {
	managers := []string{"192.0.2.1:2377", "192.0.2.2:2377", "192.0.2.3:2377"}
	tunnel, err := newTunnel(&Access{SSH: map[string]string{"192.0.2.1": "a", "192.0.2.2": "b"}, LastSSH: "b"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range tunnel.routes(managers) {
		got = append(got, r.via.String()+" "+r.addr)
	}
	want := []string{"b 192.0.2.2:2377", "a 192.0.2.1:2377", "b 192.0.2.1:2377", "b 192.0.2.3:2377", "a 192.0.2.2:2377", "a 192.0.2.3:2377"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("routes (-want +got):\n%s", diff)
	}
}
