package work

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
)

// slowVolume makes the volume "huge" take a minute.
type slowVolume struct{ *plainEngine }

func (e slowVolume) VolumePath(ctx context.Context, name string) (string, error) {
	if name == "huge" {
		<-time.After(time.Minute)
	}
	return e.plainEngine.VolumePath(ctx, name)
}

func TestAHugeVolumeGetsItsSizeOnALaterCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, e := plainWorker(t, "n1")
		w.Engine = slowVolume{e}
		want := map[string]int64{}
		grow := func(name, file string) {
			bytes, err := tree.Usage(t.Context(), e.fill(t, name, file, strings.Repeat("x", 20000)))
			succeed(t, err)
			want[name] = bytes
		}
		check := func(wait time.Duration) {
			t.Helper()
			start := time.Now()
			got, err := w.volumeSizes(t.Context(), &api.VolumeNames{Names: []string{"huge", "missing", "small"}})
			succeed(t, err)
			if diff := cmp.Diff(want, got.Bytes); diff != "" || got.Free <= 0 || time.Since(start) != wait {
				t.Errorf("%d bytes free, after %v; sizes (-want +got):\n%s", got.Free, time.Since(start), diff)
			}
		}
		e.fill(t, "huge")
		grow("small", "a")
		check(sizesWait)

		grow("huge", "a")
		grow("small", "b")
		<-time.After(time.Minute)
		check(0)

		_, err := w.deleteVolumes(t.Context(), &api.VolumeNames{Names: []string{"small"}})
		succeed(t, err)
		delete(want, "small")
		check(0)
	})
}

// A database whose volume is mounted above its data directory leaves only an empty directory in it.
func TestAScratchVolumeWithoutDataIsReported(t *testing.T) {
	w, e := plainWorker(t, "n1")
	empty, loaded := api.ScratchPrefix+"a", api.ScratchPrefix+"b"
	succeed(t, os.Mkdir(filepath.Join(e.fill(t, empty), "data"), 0o700))
	e.fill(t, loaded, "PG_VERSION", "15")
	got, err := w.volumeSizes(t.Context(), &api.VolumeNames{Names: []string{empty, loaded}})
	succeed(t, err)
	if diff := cmp.Diff([]string{empty}, got.Empty); diff != "" {
		t.Errorf("empty volumes (-want +got):\n%s", diff)
	}
}
