package backups

import (
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

func TestLocateServer(t *testing.T) {
	snap := (&api.Snapshot{}).With([]api.Change{
		{Node: &api.Node{ID: "1", Hostname: "n1", Addr: netip.MustParseAddr("192.0.2.1")}},
		{Node: &api.Node{ID: "2", Hostname: "n2", Addr: netip.MustParseAddr("192.0.2.2")}},
		{Service: &api.Service{ID: "minio", Ports: []api.Port{{Published: 9000}}, Spec: api.ServiceSpec{Name: "minio", HTTP: []api.HTTPRoute{{Host: "s3.internal"}}}}},
		{Task: &api.Task{ID: "t", ServiceID: "minio", NodeID: "2", Status: api.TaskStatus{State: api.TaskRunning}}},
	})
	for _, tt := range []struct {
		repository, resolved string
		want                 risk.Store
	}{
		{"s3:https://s3.example.com:9000/bucket", "203.0.113.1", risk.Store{}},
		{"sftp:ada@n1:/backups", "203.0.113.1", risk.Store{Node: "1"}},
		{"rest:https://backups.example.com/blog", "::ffff:192.0.2.1", risk.Store{Node: "1"}},
		{"s3:http://192.0.2.1:9000/bucket", "192.0.2.1", risk.Store{Node: "2", Service: "minio"}},
		{"s3:s3.internal/bucket", "203.0.113.1", risk.Store{Node: "2", Service: "minio"}},
		{"rest:http://localhost:8000/", "127.0.0.1", risk.Store{Unsure: true}},
		{"rest:https://unknown.internal/", "", risk.Store{Unsure: true}},
	} {
		var addrs []netip.Addr
		if tt.resolved != "" {
			addrs = append(addrs, netip.MustParseAddr(tt.resolved))
		}
		if got := (Locator{ServesHost: frontdoor.ServesHost}).locateServer(snap, restic.ServerOf(tt.repository), addrs); got != tt.want {
			t.Errorf("%s: %+v, want %+v", tt.repository, got, tt.want)
		}
	}
}
