package mounttable

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseMounts(t *testing.T) {
	const table = `/dev/vda / ext4 rw,relatime 0 0
nas:/a /mnt/my\040share\134040 nfs4 ro 0 0
 /no/source tmpfs rw 0 0
#1 /no/comment tmpfs rw 0 0
`
	want := []Mount{
		{"/", "ext4", []string{"rw", "relatime"}},
		{`/mnt/my share\040`, "nfs4", []string{"ro"}},
		{"/no/source", "tmpfs", []string{"rw"}},
		{"/no/comment", "tmpfs", []string{"rw"}},
	}
	if diff := cmp.Diff(want, ParseMounts([]byte(table))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestParseFstab(t *testing.T) {
	const table = `# source  point  type
  #nas:/old /mnt/old nfs

  /dev/sdc   /mnt/usb/  ext4  user,noauto  0 0
nas:/a	/mnt/my\040share	nfs
incomplete /line`
	want := []Mount{
		{"/mnt/usb", "ext4", []string{"user", "noauto"}},
		{"/mnt/my share", "nfs", nil},
	}
	if diff := cmp.Diff(want, ParseFstab([]byte(table))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
