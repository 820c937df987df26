package consensus

import "errors"

// Raft limits the number of entries in the log, not their size: ten thousand entries of MaxEntry would fill the disk.

// keepBytes is the size of the newest entries that stay when the log is shortened. That happens at twice this size.
// With bbolt's copies of changed pages, the file stays below four times this size.
const keepBytes = 64 << 20

// grown counts stored bytes, and shortens the log in the background if it may be too long.
func (n *Node) grown(bytes uint64) {
	if n.logBytes.Add(bytes) < 2*n.cfg.keepBytes || !n.shortening.TryLock() {
		return
	}
	go func() {
		defer n.shortening.Unlock()
		if err := n.shorten(); err != nil { // also while the node is stopped
			n.logBytes.Store(n.cfg.keepBytes) // a snapshot is too costly to try at each write
			n.cfg.Log.Debug("cannot shorten the raft log", "err", err)
		}
	}()
}

// shorten measures the log. If it is too long, a snapshot replaces its older entries. The next write then measures
// again, because only applied entries can go.
func (n *Node) shorten() error {
	_, size, err := n.disk.tail(2 * n.cfg.keepBytes)
	if err != nil {
		return err
	}
	n.logBytes.Store(size)
	r := n.raft.Load() // nil if Raft stores entries before its start has returned
	if size < 2*n.cfg.keepBytes || r == nil {
		return nil
	}
	keep, _, err := n.disk.tail(n.cfg.keepBytes)
	if err != nil {
		return err
	}
	usual := r.ReloadableConfig()
	short := usual
	short.TrailingLogs = min(usual.TrailingLogs, keep)
	if err := r.ReloadConfig(short); err != nil {
		return err
	}
	compactErr := n.Compact()
	restoreErr := r.ReloadConfig(usual) // also after a failed snapshot
	return errors.Join(compactErr, restoreErr)
}
