package settings

import (
	"context"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/statefile"
)

// Backup returns the cluster's state, encrypted with its backup key.
func (s *Server) Backup(context.Context, *api.Empty) (io.ReadCloser, error) {
	snap := s.Replica.Snapshot()
	if snap.Cluster == nil {
		return nil, feature.NoState()
	}
	if snap.Cluster.BackupKey == nil {
		return nil, api.Errorf(api.CodeConflict, "the cluster has no backup key yet: create one with `orch cluster backup-key`, while the managers have a quorum")
	}
	save, err := s.Replica.Save()
	if err != nil {
		return nil, err
	}
	head := statefile.Header{Cluster: snap.Cluster.ID, Index: snap.Index, Made: s.Now().UTC()}
	if self := snap.Nodes[s.Node]; self != nil {
		head.Orch = self.Info.OrchVersion
	}
	content, w := io.Pipe()
	go func() {
		err := statefile.Write(w, head, snap.Cluster.BackupKey, s.Rand, save)
		if err == nil {
			s.backedUp.Store(head.Made.Unix())
		}
		_ = w.CloseWithError(err)
	}()
	return content, nil
}

// LastBackup returns when this manager last sent a whole backup. It is zero if there was none since the
// manager's start.
func (s *Server) LastBackup() time.Time {
	if at := s.backedUp.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}

// BackupKey returns the key that encrypts backups. It creates one if there is none, or if the
// request asks for a new one.
func (s *Server) BackupKey(ctx context.Context, req *api.BackupKeyRequest) (*api.BackupKey, error) {
	res, err := feature.Remember(ctx, s.Manager, feature.ClusterWrite(ctx, func(_ *api.Snapshot, next *api.Cluster) (*api.BackupKey, error) {
		made := next.BackupKey == nil || req.Rotate
		if made {
			next.BackupKey = seal.NewUnlockKey(s.Rand)
		}
		return &api.BackupKey{Made: made}, nil
	}))
	if err != nil {
		return nil, err
	}
	res.Key = seal.UnlockKey(s.Replica.Snapshot().Cluster.BackupKey).Text()
	return res, nil
}
