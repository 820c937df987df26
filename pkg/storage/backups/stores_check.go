package backups

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// storeCheckTime is more than restic's patience, so that a node can say why it fails.
const storeCheckTime = 2 * restic.DefaultPatience

// checkOnNodes tests a store on the ready nodes, and adds the results to res. Only managers, and workers that back up to the
// store, get a login for that.
func (s *server) checkOnNodes(ctx context.Context, st *store, res *api.StoreResponse) {
	ctx, cancel := context.WithTimeout(ctx, storeCheckTime)
	defer cancel()
	snap := s.Replica.Snapshot()
	nodes, users := find.ReadyNodes(snap, find.AnyNode), newCatalog(snap).nodesBackingUpTo(st.Access.Name)
	warnings := make([]string, len(nodes))
	var asked sync.WaitGroup
	for i, n := range nodes {
		asked.Go(func() {
			if err := s.checkOnNode(ctx, snap, st, n, users[n.ID]); err != nil {
				warnings[i] = fmt.Sprintf("node %s cannot back up or restore with this store: %v", n.Hostname, err)
			}
		})
	}
	asked.Wait()
	for i, n := range nodes {
		if warnings[i] != "" {
			res.Unusable = append(res.Unusable, n.Hostname)
		}
	}
	warnings = slices.DeleteFunc(warnings, func(w string) bool { return w == "" })
	if restic.BackendOf(st.Access.Repository) == restic.Directory && (len(warnings) > 0 || len(nodes) < 2) {
		warnings = append(warnings, fmt.Sprintf("if %s is on a disk of %s, the backups are lost with that machine: "+
			"mount a network file system there on every node, or use S3 or SFTP", st.Access.Repository, s.cfg.Hostname))
	}
	res.Warnings = slices.Concat(res.Warnings, warnings, st.workerWarnings(snap))
}

// checkWrites tests whether a store takes a backup, and adds the result to res. A store that does not is still of use for
// restores. A locked one is only busy.
func (s *server) checkWrites(ctx context.Context, repo work.Repository, store string, res *api.StoreResponse) {
	if mayWriteStores(s.Replica.Snapshot()) != nil || slices.Contains(res.Unusable, s.cfg.Hostname) {
		return
	}
	release, ok := s.locks.tryShare(store)
	if !ok { // pruning may take hours
		return
	}
	defer release()
	if _, err := s.writeProbe(ctx, repo); err != nil && !errors.Is(err, restic.ErrLocked) {
		res.Unusable = append(res.Unusable, s.cfg.Hostname)
		res.Warnings = append(res.Warnings, fmt.Sprintf("the store takes no backup: %v", err))
	}
}

// writeProbe writes a small draft, which the next pruning deletes.
func (s *server) writeProbe(ctx context.Context, repo work.Repository) (restic.Saved, error) {
	return repo.BackupStream(ctx, "probe", strings.NewReader("orch tests a login.\n"), restic.Backup{
		Tags: restic.Tags{Draft: true, Cluster: s.Replica.Snapshot().Cluster.ID}, Host: s.cfg.Hostname,
	})
}

// checkOnNode has a node open a store. A worker without work there only looks for a directory's repository.
func (s *server) checkOnNode(ctx context.Context, snap *api.Snapshot, st *store, n *api.Node, hasWork bool) error {
	access, err := st.accessFor(snap, n.ID)
	if err != nil {
		return err
	}
	if hasWork || n.Role == api.RoleManager {
		_, err := rpc.Do(ctx, s.Peers.Node(n), api.CallCheckStore, &access)
		return err
	}
	if restic.BackendOf(access.Repository) != restic.Directory {
		return nil
	}
	missing, err := rpc.Do(ctx, s.Peers.Node(n), api.CallMissingPaths, &api.Paths{Paths: []string{path.Join(access.Repository, "config")}})
	if err == nil && len(missing.Paths) > 0 {
		return &restic.Error{Store: access.Name, Kind: restic.ErrNoRepository, Cause: "at " + access.Repository, Backend: restic.Directory}
	}
	return err
}

// nodesBackingUpTo returns the nodes whose copies have scheduled backups to a store.
func (c *catalog) nodesBackingUpTo(store string) map[api.NodeID]bool {
	nodes := map[api.NodeID]bool{}
	for name, p := range c.policies {
		if p.Store != store {
			continue
		}
		for _, one := range c.where(name, c.scheduled) {
			nodes[one.node] = true
		}
	}
	return nodes
}

// isOnlyClaimed reports whether nothing but a worker's own word speaks for its copy, while tasks use other copies.
// Work on such a copy would give a store's login to any worker that asks for it.
func (c *catalog) isOnlyClaimed(one *volumeCopy) bool {
	n := c.snap.Nodes[one.node]
	if one.record != nil || n == nil || n.Role == api.RoleManager {
		return false
	}
	isUsed := func(o *volumeCopy) bool { return o.current() && o.record != nil }
	return len(tasksWith(c.snap, one.volume, one.node)) == 0 && c.first(one.volume, isUsed) != nil
}
