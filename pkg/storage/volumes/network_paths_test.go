package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

func TestNetworkPaths(t *testing.T) {
	root := resolve(t.TempDir())
	if err := os.Mkdir(filepath.Join(root, "nas"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("nas", filepath.Join(root, "link")); err != nil {
		t.Fatal(err)
	}
	finder := newPathFinder()
	finder.mountTable = func() ([]byte, error) {
		return fmt.Appendf(nil, `/dev/vda / ext4 rw 0 0
systemd-1 %[1]s/nas autofs rw 0 0
nas:/db %[1]s/nas nfs4 rw 0 0
tmpfs %[1]s/nas/tmp tmpfs rw 0 0
localhost:/gv0 %[1]s/my\040share fuse.glusterfs rw 0 0
`, root), nil
	}
	shared := []string{root + "/nas", root + "/nas/db{{.Task.Slot}}", root + "/link/db", root + "/my share/db"}
	local := []string{root, root + "/nasty", root + "/nas/tmp/db"}
	got, err := finder.networkPaths(t.Context(), &api.Paths{Paths: append(local, shared...)})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(shared, got.Paths); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A database of an earlier deploy gets its problem when the leader has asked the nodes.
func TestLeaderNotesPaths(t *testing.T) {
	spec := api.ServiceSpec{Name: "db", Mode: api.ModeReplicated, Replicas: 1}
	spec.Task.Mounts = []api.Mount{{Type: api.MountBind, Source: "/mnt/db", Target: "/var/lib/mysql"}}
	snap := &api.Snapshot{
		Nodes:    map[api.NodeID]*api.Node{"a": {ID: "a"}, "b": {ID: "b"}},
		Services: map[api.ServiceID]*api.Service{"db": {ID: "db", Spec: spec}},
	}
	if len(onLocalPaths(snap)) != 1 || len(database.Read(snap, nil).Problems()) > 0 {
		t.Fatal("the path is known before the nodes were asked")
	}
	snap = snap.With(notePaths(snap, database.Paths{"/mnt/db": true}))
	if problems := database.Read(snap, nil).Problems(); len(problems) != 1 || problems[0].Code != api.ProblemDatabaseUnfenced {
		t.Errorf("got the problems %+v", problems)
	}
	if len(onLocalPaths(snap)) > 0 {
		t.Error("the leader asks again")
	}
}
