package node

import (
	"context"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/node/recovery"
	"github.com/orch-dev/orch/pkg/storage/backups"
)

// Restore makes this node the only manager of the cluster in a backup. It changes nothing
// before it has read the whole backup.
func (n *node) Restore(ctx context.Context, req *api.RestoreRequest, content io.Reader) error {
	n.changing.Lock()
	defer n.changing.Unlock()
	id, err := n.unenrolled(req.AdvertiseAddr)
	if err != nil {
		return err
	}
	saved, err := recovery.Read(req, content)
	if err != nil {
		return err
	}
	return n.restore(ctx, id, req, saved)
}

// Restored describes the last restore.
func (n *node) Restored(context.Context, *api.Empty) (*api.RestoredCluster, error) {
	n.changing.Lock()
	defer n.changing.Unlock()
	restored := n.restored
	restored.CanIsolate = api.For06
	return &restored, nil
}

// RestoreFromStore is Restore with a state from a store of backups. It also removes the workers that do not answer, so
// that new machines can have their names and addresses.
func (n *node) RestoreFromStore(ctx context.Context, req *api.RestoreFromStoreRequest) (*api.RestoredCluster, error) {
	n.changing.Lock()
	defer n.changing.Unlock()
	id, err := n.unenrolled(req.AdvertiseAddr)
	if err != nil {
		return nil, err
	}
	saved, err := recovery.Fetch(ctx, backups.Config{RunDir: n.resticDir()}, req)
	if err != nil {
		return nil, err
	}
	err = n.restore(ctx, id, &req.RestoreRequest, saved)
	return new(n.restored), err
}

// restore enrolls this node as the only manager of a saved state, and sets n.restored.
func (n *node) restore(ctx context.Context, id identity.Identity, req *api.RestoreRequest, saved *recovery.Saved) error {
	cluster, err := saved.Prepare(ctx, backups.Config{RunDir: n.resticDir()}, req)
	if err != nil {
		return err
	}
	if err := checkBeside(n.avoidSwarm(ctx, &id), cluster); err != nil {
		return err
	}
	id.Epoch = saved.NextEpoch(time.Now())
	if err := n.lead(ctx, &id, cluster, &req.CACredentials); err != nil {
		return err
	}
	var g *manager
	err = n.enroll(id, func(m *member) error {
		g = m.manager.Load()
		left, err := saved.PrepareFor(ctx, g.survivor(), g.addr, req.Force)
		if err != nil {
			return err
		}
		n.restored = *left
		save, err := saved.Save()
		if err != nil {
			return err
		}
		g.tracker.Forget()
		if err := g.raft.Found(saved.Index(), save); err != nil {
			return err
		}
		return g.survivor().BecomeOnlyManager(ctx, id.Epoch)
	})
	if err == nil {
		n.log.Info("restored the cluster from a backup", "cluster", id.ClusterID, "index", saved.Index(), "rehearsal", n.restored.Rehearsal)
		g.survivor().AwaitReady(ctx)
	}
	return err
}
