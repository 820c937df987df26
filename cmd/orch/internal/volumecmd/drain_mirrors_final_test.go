package volumecmd

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestFinalDrainWaitsOnlyForACopyThatIsFilled(t *testing.T) {
	for _, tt := range []struct {
		second       api.VolumeEntry
		waits, fails bool
	}{
		{second: api.VolumeEntry{Node: "n3", State: api.CopyMirror}},
		{second: api.VolumeEntry{Node: "n3", State: api.CopyJoining}, waits: true},
		{second: api.VolumeEntry{Node: "n3", State: api.CopyJoining, Problem: "no room"}, fails: true},
		{second: api.VolumeEntry{Node: "n3", State: api.CopyLost}, fails: true},
		{second: api.VolumeEntry{Node: "n1", State: api.CopyMirror}, fails: true},
	} {
		w := MirrorWatch{copies: mirrorCopies{{Node: "n2", State: api.CopyCurrent}, tt.second}, staleSince: time.Now().Add(-time.Hour)}
		if line, err := w.refilling("n1"); (line != "") != tt.waits || (err != nil) != tt.fails {
			t.Errorf("%+v: %q, %v", tt.second, line, err)
		}
	}
}
