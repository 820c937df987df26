package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// volumeLeader is a daemon that answers the commands about volumes. A node's ID is "id-" and its hostname.
type volumeLeader struct {
	volumes []api.VolumeEntry
	refuse  string // a volume whose transfer is refused
	// watch answers the calls that watch a transfer, counted from 1. Without it, the transfer is done at once.
	watch func(ctx context.Context, n int, t api.Transfer, send func(*api.Transfer) error) error

	mu      sync.Mutex
	host    string
	mux     *rpc.Mux
	started []api.TransferRequest
	running *api.Transfer
	watches int
	calls   []string // that change something or wait for services
}

var testBackup = api.VolumeBackup{ID: "0123456789abcdef", Volume: "db_data", Store: "offsite", Node: "n1", Dump: api.DumpMySQL,
	At: time.Now().Add(-90 * time.Minute), Bytes: 3 << 30, Added: 5 << 20}

func (l *volumeLeader) note(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls = append(l.calls, fmt.Sprintf(format, args...))
}

func (l *volumeLeader) serve(t *testing.T) *volumeLeader {
	l.mux = rpc.NewMux()
	rpc.Serve(l.mux, api.CallVolumes, func(context.Context, *api.VolumesRequest) (*api.VolumeList, error) {
		return &api.VolumeList{Volumes: l.volumes}, nil
	})
	rpc.Serve(l.mux, api.CallStartTransfer, l.start)
	rpc.ServeStream(l.mux, api.CallWatchTransfer, l.watchTransfer)
	rpc.ServeStream(l.mux, api.CallWatchStack, func(_ context.Context, _ *api.StackRequest, send func(*api.StackStatus) error) error {
		l.note("await")
		failed := api.ServiceStatus{Name: "db", Desired: 1, Failures: 5} // of before the restore
		runs := api.ServiceStatus{Name: "db", Desired: 1, Running: 1, Converged: true}
		_ = send(&api.StackStatus{Services: []api.ServiceStatus{failed}})
		return send(&api.StackStatus{Services: []api.ServiceStatus{runs}})
	})
	l.host = "unix://" + clitest.ServeLocal(t, l.mux)
	return l
}

// start takes the copies along that have the same service and node as the named one. Its own choice is n2.
func (l *volumeLeader) start(_ context.Context, req *api.TransferRequest) (*api.Transfer, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if req.Volumes[0] == l.refuse {
		return nil, api.Errorf(api.CodeConflict, "too little space")
	}
	if l.running != nil {
		return l.running, nil
	}
	to := "n2"
	if req.Node != "" {
		to = strings.TrimPrefix(req.Node, "id-")
	}
	named := l.volumes[slices.IndexFunc(l.volumes, func(v api.VolumeEntry) bool { return v.Name == req.Volumes[0] })]
	t := &api.Transfer{Kind: req.Kind, Phase: api.TransferCopying, To: api.NodeID("id-" + to), ToName: to, Services: named.UsedBy}
	for _, v := range l.volumes {
		if v.Node == named.Node && (v.Name == named.Name || len(v.UsedBy) > 0 && slices.Equal(v.UsedBy, named.UsedBy)) {
			one := api.TransferVolume{Name: v.Name, From: api.NodeID("id-" + v.Node), FromName: v.Node, Staged: req.Content}
			if req.Kind == api.TransferRestore {
				one.Backup, t.Warnings = &testBackup, []string{"n1 may be cut off"}
			}
			t.Volumes = append(t.Volumes, one)
		}
	}
	if !req.DryRun {
		t.ID = "transfer"
		l.started, l.running = append(l.started, *req), t
		l.calls = append(l.calls, fmt.Sprintf("%s %s to %s", req.Kind, req.Volumes[0], to))
	}
	return t, nil
}

func (l *volumeLeader) watchTransfer(ctx context.Context, _ *api.TransferRef, send func(*api.Transfer) error) error {
	l.mu.Lock()
	if l.running == nil {
		l.mu.Unlock()
		return api.Errorf(api.CodeNotFound, "no such transfer")
	}
	l.watches++
	t, n := *l.running, l.watches
	if l.watch == nil {
		l.running = nil
	}
	l.mu.Unlock()
	if l.watch != nil {
		return l.watch(ctx, n, t, send)
	}
	t.Phase = api.TransferDone
	return send(&t)
}

// run returns the standard output and the standard error of a command line, with its exit status.
func (l *volumeLeader) run(t *testing.T, args ...string) string {
	t.Helper()
	stdout, stderr, status := runIn(t, t.Context(), append([]string{"--host", l.host}, args...)...)
	return fmt.Sprintf("%s%sexit %d", stdout, stderr, status)
}

func (l *volumeLeader) called(t *testing.T, want ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if diff := cmp.Diff(want, l.calls); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}
}

// hasInOrder checks that a text has the parts in their order, each exactly once.
func hasInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	at := 0
	for _, part := range parts {
		if strings.Count(text, part) != 1 || strings.Index(text, part) < at {
			t.Errorf("%q is missing, repeated or too early in:\n%s", part, text)
			return
		}
		at = strings.Index(text, part)
	}
}

func TestVolumeList(t *testing.T) {
	policy := &api.BackupPolicy{Store: "offsite", Every: time.Hour, Keep: 48 * time.Hour}
	l := (&volumeLeader{volumes: []api.VolumeEntry{
		{Name: "db_data", Node: "n1", State: api.CopyOld, Bytes: 1 << 30},
		{Name: "db_data", Node: "n2", State: api.CopyLost, Bytes: -1, UsedBy: []string{"db"}, Policy: policy, LastBackup: testBackup.At, Problem: "overdue", Transfer: "restore"},
		{Name: "files", Node: "n1", State: api.CopyCurrent, UsedBy: []string{"a", "b"}, Policy: policy},
	}}).serve(t)
	for args, want := range map[string]string{
		"ls": `NAME NODE SIZE USED BY LAST BACKUP NOTE
			db_data n1 1.0 GiB old copy
			db_data n2 db 1h ago lost; restore; overdue
			files n1 0 B a, b none yet`,
		"ls -q":                                  "db_data files",
		"ls -q -f state=lost":                    "db_data",
		"ls -f service=b --format {{.Name}}":     "files",
		"ls -f dangling=true --format {{.node}}": "n1",
		"inspect files db_data -f {{.state}}":    "current old lost",
		"inspect --pretty files":                 "Name: files Node: n1 State: current Size: 0 B Used by: a, b Backups: Policy: to offsite every 1h, kept for 2d",
	} {
		got := l.run(t, strings.Fields("volume "+args)...)
		if !slices.Equal(strings.Fields(got), strings.Fields(want+" exit 0")) {
			t.Errorf("%s:\n%s\nwant\n%s", args, got, want)
		}
	}
	hasInOrder(t, l.run(t, "volume", "inspect", "nothing"), `no volume is called "nothing"`, "exit 1")
}

func TestVolumeBackup(t *testing.T) {
	l := (&volumeLeader{}).serve(t)
	files := api.VolumeBackup{ID: "f", Volume: "db_files", Store: "offsite", Node: "n1", At: testBackup.At, Pause: 120400 * time.Microsecond}
	work := func(volume string, send func(*api.BackupProgress) error) error {
		_ = send(&api.BackupProgress{Progress: api.Progress{Step: "reading", Done: 1}})
		_ = send(&api.BackupProgress{Progress: api.Progress{Step: "reading", Done: 2}})
		switch volume {
		case "deposed":
			return api.Errorf(api.CodeUnavailable, "no longer the leader")
		case "full":
			return api.Errorf(api.CodeConflict, "the store is full")
		}
		return send(&api.BackupProgress{Backups: []api.VolumeBackup{testBackup, files}, Warnings: []string{"a long pause"}})
	}
	rpc.ServeStream(l.mux, api.CallBackUpVolume, func(_ context.Context, req *api.BackUpRequest, send func(*api.BackupProgress) error) error {
		l.note("%s to %s", req.Volume, req.Store)
		return work(req.Volume, send)
	})
	rpc.ServeStream(l.mux, api.CallVerifyBackup, func(_ context.Context, req *api.VolumeRequest, send func(*api.BackupProgress) error) error {
		return work(req.Volume, send)
	})
	rpc.Serve(l.mux, api.CallVolumeBackups, func(context.Context, *api.VolumeRequest) (*api.VolumeBackups, error) {
		return &api.VolumeBackups{Backups: []api.VolumeBackup{testBackup, files}}, nil
	})
	at := testBackup.At.Format(time.DateTime)
	hasInOrder(t, l.run(t, "volume", "backup", "db_data", "db_files", "--to", "s"), "reading",
		"db_data: backup 0123456789ab of "+at+" is in offsite (mysql dump from n1, 3.0 GiB, 5.0 MiB added)\n", "added, paused for 120ms)", "warning: a long pause", "exit 0")
	l.called(t, "db_data to s")
	hasInOrder(t, l.run(t, "volume", "backup", "deposed"), "the backup of deposed was cut short, because the leader was lost", "`orch volume backups deposed`", "exit 1")
	hasInOrder(t, l.run(t, "volume", "backup", "full"), "orch: the store is full\nexit 1")
	hasInOrder(t, l.run(t, "volume", "verify", "db_data"), "db_data: backup 0123456789ab of "+at+" can be restored", "exit 0")
	hasInOrder(t, l.run(t, "volume", "verify", "deposed"), "says nothing about the backup", "exit 1")
	hasInOrder(t, strings.Join(strings.Fields(l.run(t, "volume", "backups", "db_data")), " "), "ID TIME AGE NODE CONTENT SIZE ADDED PAUSE STORE",
		"0123456789ab "+at+" 1h n1 mysql dump 3.0 GiB 5.0 MiB offsite", "empty 0 B 0 B 120ms offsite")
}

func TestVolumeRemove(t *testing.T) {
	l := (&volumeLeader{}).serve(t)
	rpc.Serve(l.mux, api.CallRemoveVolume, func(_ context.Context, req *api.RemoveVolumeRequest) (*api.RemovedVolume, error) {
		if l.note("%v", *req); req.Volume == "used" {
			return nil, api.Errorf(api.CodeConflict, "in use")
		}
		return &api.RemovedVolume{Nodes: []string{"n1"}, Backups: 2}, nil
	})
	hasInOrder(t, l.run(t, "volume", "rm", "used", "old", "--node", "n1", "--backups"), "old: removed from n1; 2 backups deleted", "in use", "exit 1")
	l.called(t, "{used n1 true}", "{old n1 true}")
}

func TestPlansDeleteNoBackups(t *testing.T) {
	l := (&volumeLeader{volumes: []api.VolumeEntry{{Name: "db_data", Node: "n1"}}}).serve(t)
	rpc.Serve(l.mux, api.CallVolumeBackups, func(context.Context, *api.VolumeRequest) (*api.VolumeBackups, error) {
		return &api.VolumeBackups{Backups: []api.VolumeBackup{testBackup}}, nil
	})
	rpc.Serve(l.mux, api.CallStores, func(context.Context, *api.Empty) (*api.StoreList, error) {
		return &api.StoreList{Stores: []api.StoreEntry{{Name: "offsite", Backups: 7}}}, nil
	})
	rpc.Serve(l.mux, api.CallExpireBackups, func(_ context.Context, req *api.ExpireRequest) (*api.ExpiredBackups, error) {
		l.note("%v", *req)
		return &api.ExpiredBackups{Deleted: 1, First: testBackup.At, Last: testBackup.At, Left: 3}, nil
	})
	at := testBackup.At.Format(time.DateTime)
	hasInOrder(t, l.run(t, "volume", "rm", "db_data", "--backups", "--plan"), "db_data: to delete: the data on n1, 1 backup ("+at+")", "exit 0")
	hasInOrder(t, l.run(t, "volume", "store", "rm", "offsite", "--plan"), "the cluster forgets 7 backups and the key", "exit 0")
	hasInOrder(t, l.run(t, "volume", "expire", "db_data", "--keep", "1d", "--plan"), "db_data: 1 backup to delete ("+at+"); 3 to keep", "exit 0")
	hasInOrder(t, l.run(t, "volume", "expire", "db_data", "--keep", "7"), `--keep "7" is not a duration`, "exit 1")
	hasInOrder(t, l.run(t, "volume", "expire", "db_data"), "1 backup being deleted", "exit 0")
	hasInOrder(t, l.run(t, "volume", "rm", "db_data", "--backups", "--node", "n1", "--plan"), "give --backups or --node", "exit 1")
	l.called(t, "{db_data 24h0m0s false [] true}", "{db_data 0s false [] false}")
}
