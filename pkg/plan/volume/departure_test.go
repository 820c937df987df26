package volume

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

// Slot 1 of two services has its files on two nodes. The later start of one service does not replace the other's files.
func TestEachServiceHasItsCopyOfASlot(t *testing.T) {
	older := api.VolumeCopy{Volume: "data", Node: "a", Slot: 1, Used: 1}
	newer := api.VolumeCopy{Volume: "data", Node: "b", Slot: 1, Used: 2}
	for name, tt := range map[string]struct {
		ofOlder, ofNewer []api.ServiceID
		want             []api.VolumeCopy
	}{
		"web still has the older copy": {[]api.ServiceID{"web"}, []api.ServiceID{"worker"}, []api.VolumeCopy{older}},
		"web has gone on":              {nil, []api.ServiceID{"web", "worker"}, nil},
	} {
		v := Volume{Name: "data", Copies: []Copy{{VolumeCopy: older, Services: tt.ofOlder}, {VolumeCopy: newer, Services: tt.ofNewer}}}
		snap := newVolumeState().Snapshot
		snap.Cluster.VolumesRecorded = true
		snap.Services = map[api.ServiceID]*api.Service{"web": {ID: "web"}, "worker": {ID: "worker"}}
		for _, svc := range snap.Services {
			svc.Spec.Replicas, svc.Spec.Task.Mounts = 1, []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}
		}
		changes, err := volumeRecords.Put(snap, v.Name, &v)
		if err != nil {
			t.Fatal(err)
		}
		got := Read(snap.With(changes)).OnlyOn(func(id api.NodeID) bool { return id == "a" })
		if diff := cmp.Diff(tt.want, got, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(api.VolumeCopy{}, "Hostname", "Reported")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
