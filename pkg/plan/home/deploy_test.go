package home

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestToAsk(t *testing.T) {
	web := api.ServiceSpec{Name: "blog_web", Replicas: 2}
	web.Task.Mounts = []api.Mount{
		{Type: api.MountBind, Source: "/a/"}, {Type: api.MountBind, Source: "/of/{{.Node.Hostname}}"}, {Type: api.MountBind, Source: "/slot{{.Task.Slot}}"},
		{Type: api.MountVolume, Source: "blog_data"}, {Type: api.MountTmpfs},
		{Type: api.MountVolume, Source: "blog_share", DriverOptions: map[string]string{"type": "none", "o": "ro,bind", "device": "/b"}},
		{Type: api.MountVolume, Source: "blog_nfs", DriverOptions: map[string]string{"type": "nfs", "o": "addr=192.0.2.1", "device": ":/c"}},
	}
	if diff := cmp.Diff([]string{"/a", "/b", "/slot1", "/slot2"}, ToAsk([]api.ServiceSpec{web})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
