package clustercmd

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// orch info warns if a manager's disk is too slow for the election timeout.
func TestInfoOfSlowDisk(t *testing.T) {
	const warning = "n1: a small synchronous write takes 20ms, and an election needs 12 of them within its timeout of 150ms"
	for write, want := range map[time.Duration]bool{20 * time.Millisecond: true, time.Millisecond: false} {
		info := &api.Info{ClusterID: "c", Node: api.Node{Hostname: "n1"}, Raft: &api.RaftInfo{}, Election: 150 * time.Millisecond, Disk: write}
		if shown := cmdtest.TableText(t, nil, infoRows(info)); strings.Contains(shown, warning) != want {
			t.Errorf("with writes of %v, warned: %v:\n%s", write, !want, shown)
		}
	}
}

// Devices are listed directly below the data path.
func TestInfoOfDataPath(t *testing.T) {
	info := &api.Info{
		ClusterID: "c", Node: api.Node{Hostname: "n1", Info: api.NodeInfo{Datapath: "tcx on eth0"}},
		Attachments: []api.Attachment{{Device: "lo", Program: "loopback", How: "tcx"}},
	}
	rows := infoRows(info)
	at := slices.IndexFunc(rows, func(row []string) bool { return row[0] == "  Data path" })
	if at < 0 || strings.TrimSpace(rows[at+1][0]) != "lo" {
		t.Errorf("the device does not follow the data path:\n%s", cmdtest.TableText(t, nil, rows))
	}
}

// orch info shows the node's own state, so it refuses --consistent.
func TestInfoIsNotConsistent(t *testing.T) {
	root := orch.Root()
	root.SetArgs([]string{"--host", "unix://" + filepath.Join(t.TempDir(), "none.sock"), "info", "--consistent"})
	if err := root.Execute(); err == nil || !strings.Contains(err.Error(), "what the node itself knows") {
		t.Errorf("orch info --consistent: %v", err)
	}
}

// Managers that are down reduce the number of tolerated failures.
func TestInfoOfQuorum(t *testing.T) {
	for _, tt := range []struct {
		managers int
		down     []string
		want     string
	}{
		{3, nil, "3, quorum 2, failures tolerated 1"},
		{3, []string{"n3"}, "3, quorum 2, failures tolerated 0; down: n3"},
		{3, []string{"n2", "n3"}, "3, quorum 2, which is lost; down: n2, n3"},
		{5, []string{"n5"}, "5, quorum 3, failures tolerated 1; down: n5"},
	} {
		if got := quorum(&api.Info{Managers: tt.managers, ManagersDown: tt.down}); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}

// A refused node has outdated information on the cluster, so it shows only the refusal.
func TestInfoOfRefused(t *testing.T) {
	shown := cmdtest.TableText(t, nil, infoRows(&api.Info{ClusterID: "c", Managers: 3, Refused: "this node was removed"}))
	if !strings.Contains(shown, "this node was removed") || strings.Contains(shown, "quorum") {
		t.Error(shown)
	}
}

// The daemon of a node in no cluster does not use the engine, so nothing is said about it.
func TestInfoOutsideOfClusters(t *testing.T) {
	shown := cmdtest.TableText(t, nil, infoRows(&api.Info{Node: api.Node{Hostname: "n1"}}))
	if strings.Contains(shown, "does not answer") || !strings.Contains(shown, "run orch init") {
		t.Error(shown)
	}
}

// A worker that has restarted without a quorum knows nothing of the cluster, and does not count zeros.
func TestInfoWithoutState(t *testing.T) {
	shown := strings.Join(strings.Fields(cmdtest.TableText(t, nil, infoRows(&api.Info{ClusterID: "c", NoLeader: true, RunningHere: new(0)}))), " ")
	for _, want := range []string{"Nodes unknown", "tasks unknown", "Running on this node 0 tasks", "no quorum", "start a majority"} {
		if !strings.Contains(shown, want) {
			t.Errorf("no %q: %s", want, shown)
		}
	}
}
