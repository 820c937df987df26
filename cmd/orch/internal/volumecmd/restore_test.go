package volumecmd

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// `restore --lost` must not put a backup in the place of a mirror that still has all its writes.
func TestMirrorWithACurrentCopyIsNotLost(t *testing.T) {
	for _, c := range []struct {
		other api.VolumeEntry
		want  bool
	}{
		{api.VolumeEntry{Name: "db", State: api.CopyMirror, Mirror: "second copy, current"}, true},
		{api.VolumeEntry{Name: "db", State: api.CopyCurrent, Mirror: "primary"}, true},
		{api.VolumeEntry{Name: "db", State: api.CopyJoining, Mirror: "second copy, 5% filled"}, false},
		{api.VolumeEntry{Name: "db", State: api.CopyLost, Mirror: "second copy"}, false},
		{api.VolumeEntry{Name: "db", State: api.CopyCurrent}, false}, // of another replica
		{api.VolumeEntry{Name: "uploads", State: api.CopyMirror, Mirror: "second copy, current"}, false},
	} {
		if got := isMirroredElsewhere("db", []api.VolumeEntry{{Name: "db", State: api.CopyLost, Mirror: "primary"}, c.other}); got != c.want {
			t.Errorf("beside %+v: %v", c.other, got)
		}
	}
}
