package mirrors

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func TestChooseSize(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for _, tt := range []struct {
		data, free int64
		mirrors    int
		want       int64 // 0: none fits
	}{
		{100 * mib, 500 * gib, 1, 10 * gib},
		{100 * mib, 20 * gib, 2, 3 * gib},
		{40 * gib, 500 * gib, 1, 81 * gib},
		{30 * gib, 75 * gib, 1, 50 * gib},
		{30 * gib, 45 * gib, 1, 40*gib + 320*mib},
		{30 * gib, 35 * gib, 1, 0},
		{0, 900 * mib, 1, 600 * mib},
		{0, -mib, 1, 0},
	} {
		size, fits := chooseSize(tt.data, tt.free, tt.mirrors)
		if fits != (tt.want > 0) || fits && (size != tt.want || volume.MirrorCapacity(size) < tt.data) {
			t.Errorf("%+v: %d MiB, fits: %t", tt, size/mib, fits)
		}
	}
}

// The files of a directory must fit into the mirror, and fill a plain volume beside it first.
func TestRoomCountsTheFilesOfADirectory(t *testing.T) {
	const gib = 1 << 30
	for bytes, want := range map[int64]string{gib: "", 3 * gib: "a lacks 1.0 GiB", 5 * gib: "has 5.0 GiB of data on a"} {
		answers := []api.Answer[room]{
			{Node: "a", Hostname: "a", Answer: &room{Free: 6 * gib}},
			{Node: "b", Hostname: "b", Answer: &room{Free: 50 * gib}},
			{Node: "c", Hostname: "c", Answer: &room{Free: 50 * gib}},
		}
		answers[0].Answer.addImport("new", bytes)
		got := strings.Join(judgeRoom(newWorld(t).snap, []api.MirrorSpec{{Volume: "new", Size: 4 * gib}}, answers), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("with %d GiB: %q, want %q", bytes/gib, got, want)
		}
	}
}
