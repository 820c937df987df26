package volumes

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestHasSlot(t *testing.T) {
	replicated := func(n int) *api.Service {
		return &api.Service{Spec: api.ServiceSpec{Mode: api.ModeReplicated, Replicas: n}}
	}
	global := &api.Service{Spec: api.ServiceSpec{Mode: api.ModeGlobal}}
	for _, tt := range []struct {
		name string
		svc  *api.Service
		slot int
		want bool
	}{
		{"removed", nil, 1, false},
		{"the last one", replicated(2), 2, true},
		{"scaled down", replicated(2), 3, false},
		{"scaled to 0", replicated(0), 3, true},
		{"now replicated", replicated(1), 0, false},
		{"global", global, 0, true},
		{"now global", global, 1, false},
	} {
		if got := hasSlot(tt.svc, tt.slot); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}
