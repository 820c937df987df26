package volumecmd

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestVolumeList(t *testing.T) {
	policy := &api.BackupPolicy{Store: "offsite", Every: time.Hour, Keep: 48 * time.Hour}
	l := (&cmdtest.VolumeLeader{Volumes: []api.VolumeEntry{
		{Name: "db_data", Node: "n1", State: api.CopyOld, Bytes: 1 << 30},
		{Name: "db_data", Node: "n2", State: api.CopyLost, Bytes: -1, UsedBy: []string{"db"}, Policy: policy, LastBackup: cmdtest.Backup.At, Problem: "overdue", Transfer: "restore"},
		{Name: "files", Node: "n1", State: api.CopyCurrent, UsedBy: []string{"a", "b"}, Policy: policy},
	}}).Serve(t)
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
		got := l.Run(t, orch, strings.Fields("volume "+args)...)
		if !slices.Equal(strings.Fields(got), strings.Fields(want+" exit 0")) {
			t.Errorf("%s:\n%s\nwant\n%s", args, got, want)
		}
	}
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "inspect", "nothing"), `no volume is called "nothing"`, "exit 1")
}

func TestVolumeBackup(t *testing.T) {
	l := (&cmdtest.VolumeLeader{}).Serve(t)
	files := api.VolumeBackup{ID: "f", Volume: "db_files", Store: "offsite", Node: "n1", At: cmdtest.Backup.At, Pause: 120400 * time.Microsecond}
	work := func(volume string, send func(*api.BackupProgress) error) error {
		_ = send(&api.BackupProgress{Progress: api.Progress{Step: "reading", Done: 1}})
		_ = send(&api.BackupProgress{Progress: api.Progress{Step: "reading", Done: 2}})
		switch volume {
		case "deposed":
			return api.Errorf(api.CodeUnavailable, "no longer the leader")
		case "full":
			return api.Errorf(api.CodeConflict, "the store is full")
		}
		return send(&api.BackupProgress{Backups: []api.VolumeBackup{cmdtest.Backup, files}, Warnings: []string{"a long pause"}})
	}
	rpc.ServeStream(l.Mux, api.CallBackUpVolume, func(_ context.Context, req *api.BackUpRequest, send func(*api.BackupProgress) error) error {
		l.Note("%s to %s", req.Volume, req.Store)
		return work(req.Volume, send)
	})
	rpc.ServeStream(l.Mux, api.CallVerifyBackup, func(_ context.Context, req *api.VolumeRequest, send func(*api.BackupProgress) error) error {
		return work(req.Volume, send)
	})
	rpc.Serve(l.Mux, api.CallVolumeBackups, func(context.Context, *api.VolumeRequest) (*api.VolumeBackups, error) {
		return &api.VolumeBackups{Backups: []api.VolumeBackup{cmdtest.Backup, files}}, nil
	})
	at := cmdtest.Backup.At.Format(time.DateTime)
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "backup", "db_data", "db_files", "--to", "s"), "reading",
		"db_data: backup 0123456789ab of "+at+" is in offsite (mysql dump from n1, 3.0 GiB, 5.0 MiB added)\n", "added, paused for 120ms)", "warning: a long pause", "exit 0")
	l.Called(t, "db_data to s")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "backup", "deposed"), "the backup of deposed was cut short, because the leader was lost", "`orch volume backups deposed`", "exit 1")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "backup", "full"), "orch: the store is full\nexit 1")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "verify", "db_data"), "db_data: backup 0123456789ab of "+at+" can be restored", "exit 0")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "verify", "deposed"), "says nothing about the backup", "exit 1")
	cmdtest.HasInOrder(t, strings.Join(strings.Fields(l.Run(t, orch, "volume", "backups", "db_data")), " "), "ID TIME AGE NODE CONTENT SIZE ADDED PAUSE STORE",
		"0123456789ab "+at+" 1h n1 mysql dump 3.0 GiB 5.0 MiB offsite", "empty 0 B 0 B 120ms offsite")
}

func TestVolumeRemove(t *testing.T) {
	l := (&cmdtest.VolumeLeader{}).Serve(t)
	rpc.Serve(l.Mux, api.CallRemoveVolume, func(_ context.Context, req *api.RemoveVolumeRequest) (*api.RemovedVolume, error) {
		if l.Note("%v", *req); req.Volume == "used" {
			return nil, api.Errorf(api.CodeConflict, "in use")
		}
		return &api.RemovedVolume{Nodes: []string{"n1"}, Backups: 2}, nil
	})
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "rm", "used", "old", "--node", "n1", "--backups"), "old: removed from n1; 2 backups deleted", "in use", "exit 1")
	l.Called(t, "{used n1 true}", "{old n1 true}")
}

func TestPlansDeleteNoBackups(t *testing.T) {
	l := (&cmdtest.VolumeLeader{Volumes: []api.VolumeEntry{{Name: "db_data", Node: "n1"}}}).Serve(t)
	rpc.Serve(l.Mux, api.CallVolumeBackups, func(context.Context, *api.VolumeRequest) (*api.VolumeBackups, error) {
		return &api.VolumeBackups{Backups: []api.VolumeBackup{cmdtest.Backup}}, nil
	})
	rpc.Serve(l.Mux, api.CallStores, func(context.Context, *api.Empty) (*api.StoreList, error) {
		return &api.StoreList{Stores: []api.StoreEntry{{Name: "offsite", Backups: 7}}}, nil
	})
	rpc.Serve(l.Mux, api.CallExpireBackups, func(_ context.Context, req *api.ExpireRequest) (*api.ExpiredBackups, error) {
		l.Note("%v", *req)
		return &api.ExpiredBackups{Deleted: 1, First: cmdtest.Backup.At, Last: cmdtest.Backup.At, Left: 3}, nil
	})
	at := cmdtest.Backup.At.Format(time.DateTime)
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "rm", "db_data", "--backups", "--plan"), "db_data: to delete: the data on n1, 1 backup ("+at+")", "exit 0")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "store", "rm", "offsite", "--plan"), "the cluster forgets 7 backups and the key", "exit 0")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "expire", "db_data", "--keep", "1d", "--plan"), "db_data: 1 backup to delete ("+at+"); 3 to keep", "exit 0")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "expire", "db_data", "--keep", "7"), `--keep "7" is not a duration`, "exit 1")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "expire", "db_data"), "1 backup being deleted", "exit 0")
	cmdtest.HasInOrder(t, l.Run(t, orch, "volume", "rm", "db_data", "--backups", "--node", "n1", "--plan"), "give --backups or --node", "exit 1")
	l.Called(t, "{db_data 24h0m0s false [] true}", "{db_data 0s false [] false}")
}
