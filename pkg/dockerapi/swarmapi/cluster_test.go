package swarmapi

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

func TestClusterUpdate(t *testing.T) {
	c := &api.Cluster{LeaseTimeout: 4 * time.Second, CertificateLife: time.Hour}
	for _, tt := range []struct {
		name    string
		edit    func(*swarm.Spec)
		want    api.UpdateClusterRequest
		refusal string
	}{
		{name: "unchanged", edit: func(*swarm.Spec) {}},
		{name: "empty", edit: func(s *swarm.Spec) { *s = swarm.Spec{} }},
		{name: "settings", edit: func(s *swarm.Spec) {
			s.Dispatcher.HeartbeatPeriod, s.CAConfig.NodeCertExpiry, s.EncryptionConfig.AutoLockManagers = 5*time.Second, 2*time.Hour, true
		}, want: api.UpdateClusterRequest{Lease: new(15 * time.Second), CertificateLife: new(2 * time.Hour), Autolock: new(true)}},
		{name: "others", edit: func(s *swarm.Spec) {
			s.Orchestration.TaskHistoryRetentionLimit, s.CAConfig.ForceRotate = new(int64(1)), 1
		},
			refusal: "orch does not support a change of Orchestration.TaskHistoryRetentionLimit: it is fixed\n" +
				"orch does not support a change of CAConfig.ForceRotate: see `orch ca --help`"},
	} {
		spec, refusal := clusterSpec(c), ""
		tt.edit(&spec)
		got, err := clusterUpdate(c, &spec)
		if err != nil {
			refusal = err.Error()
		}
		expect(t, tt.name, got, tt.want)
		expect(t, tt.name, refusal, tt.refusal)
	}
}
