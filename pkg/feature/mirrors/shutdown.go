package mirrors

import (
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/volume"
	"github.com/orch-dev/orch/pkg/wait"
)

// shutsDown is the proposal of a node whose machine shuts down. It names no volume, so an older leader refuses it.
const shutsDown volume.ProposalKind = "shutdown"

// shutdownMemory covers the time from the end of a daemon to the end of its lease and its links.
const shutdownMemory = 3 * time.Minute

// shutdown is a node's announcement that its machine shuts down.
type shutdown struct {
	At time.Time `json:"at"`
}

// shutdownRecords has the announcements of the last minutes, by the IDs of their nodes.
var shutdownRecords = api.RecordKind[shutdown]{Name: "mirror shutdown"}

// HasCopies reports whether a mirror's record names this node.
func (k *Keeper) HasCopies() bool {
	view := k.View()
	if view == nil {
		return false
	}
	all, _ := api.Mirrors.All(view) // the steps report the error
	return slices.ContainsFunc(api.Sorted(all), func(m *api.Mirror) bool { return m.Primary.Node == k.Node || m.Second.Node == k.Node })
}

// AnnounceShutdown tells the leader that the machine shuts down, so that the node keeps its copies for longer.
// It repeats the call for two seconds, because the leader may be changing.
func (k *Keeper) AnnounceShutdown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	var err error
	wait.Poll(ctx, stepInterval, func() bool {
		_, err = k.Propose(ctx, &volume.Proposal{Kind: shutsDown, Node: k.Node})
		return err == nil
	})
	if err != nil {
		k.Log.Warn("cannot tell the leader that the machine shuts down", "err", err)
	}
}

func isShuttingDown(snap *api.Snapshot, id api.NodeID) bool {
	return shutdownRecords.Encoded(snap)[string(id)] != nil
}

// forgetShutdowns deletes the old announcements. It returns when the next one is old.
func forgetShutdowns(snap *api.Snapshot, now time.Time) (changes []api.Change, wake time.Time) {
	for _, id := range api.SortedKeys(shutdownRecords.Encoded(snap)) {
		s, err := shutdownRecords.Get(snap, id)
		if err != nil || now.Sub(s.At).Abs() >= shutdownMemory {
			changes = append(changes, shutdownRecords.Delete(snap, id)...)
			continue
		}
		wake = feature.Sooner(wake, s.At.Add(shutdownMemory))
	}
	return changes, wake
}
