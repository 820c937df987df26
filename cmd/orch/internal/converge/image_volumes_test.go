package converge

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestImageVolumeWarnings(t *testing.T) {
	task := func(version api.Index, state api.TaskState, anonymous string, mounts ...api.Mount) api.TaskEntry {
		return api.TaskEntry{Task: api.Task{
			ServiceName: "db", Slot: 1, SpecVersion: version, ReadySince: time.Unix(1, 0),
			Spec: api.TaskSpec{Mounts: mounts}, Status: api.TaskStatus{State: state, AnonymousVolumes: anonymous},
		}}
	}
	parent := api.Mount{Type: api.MountVolume, Source: "data", Target: "/pg"}
	old := task(1, api.TaskShutdown, "/pg/data", parent)
	for name, tt := range map[string]struct {
		tasks []api.TaskEntry
		want  string
	}{
		"a named volume above the image's": {[]api.TaskEntry{task(2, api.TaskRunning, "/pg/data", parent)}, "its image keeps /pg/data in an anonymous volume"},
		"the image's volume stays":         {[]api.TaskEntry{old, task(2, api.TaskRunning, "/pg/data", parent)}, ""},
		"the file declares it":             {[]api.TaskEntry{task(2, api.TaskRunning, "/data", api.Mount{Type: api.MountVolume, Target: "/data"})}, ""},
		"the service has not changed":      {[]api.TaskEntry{task(1, api.TaskRunning, "/data")}, ""},
	} {
		got := imageVolumeWarnings(tt.tasks, 2)
		if tt.want == "" && len(got) > 0 || tt.want != "" && (len(got) != 1 || !strings.Contains(got[0], tt.want)) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
