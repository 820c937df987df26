package control

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A joining node learns the cluster's VXLAN port, unless that is the default.
func TestAdmitVXLANPort(t *testing.T) {
	s := newSite(t)
	admit := func() (*api.AdmitResponse, error) {
		j := newJoiner()
		return s.Members.Admit(deadline(t), &api.AdmitRequest{
			Secret: s.Replica.Snapshot().Cluster.WorkerToken, Node: j.node, Request: j.request,
		})
	}
	if res := must(admit()); res.VXLANPort != 0 {
		t.Errorf("port %d, want none: the node uses the default", res.VXLANPort)
	}
	if err := s.ChangeCluster(deadline(t), func(_ *api.Snapshot, next *api.Cluster) error { next.VXLANPort = 4799; return nil }); err != nil {
		t.Fatal(err)
	}
	if res := must(admit()); res.VXLANPort != 4799 {
		t.Errorf("port %d, want 4799", res.VXLANPort)
	}
}
