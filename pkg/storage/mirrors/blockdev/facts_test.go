package blockdev

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// An earlier version has made its images on btrfs with copy-on-write.
func TestFacts(t *testing.T) {
	need.Program(t, storageDaemon)
	for kind, want := range map[string]api.MirrorFacts{"btrfs": {FileSystem: api.Btrfs, Unreserved: []string{"earlier"}}, "ext4": {}} {
		d := newTestDisk(t, kind)
		earlier := d.host.Volume("earlier")
		d.must(earlier.SetNote(api.MirrorCopy{ID: "earlier"}))
		d.must(os.WriteFile(earlier.image(), []byte("data"), 0o600))
		d.must(earlier.Reserve(1 << 20))
		d.must(d.Reserve(1 << 20))
		got := *d.host.Facts(t.Context())
		if got.QEMU[0] < 5 { // the first with a storage daemon
			t.Errorf("QEMU has the version %v", got.QEMU)
		}
		want.QEMU = got.QEMU
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", kind, diff)
		}
	}
}
