package certs

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Migrate completes an account from before version 0.6. That account is older than a rotation in progress.
func Migrate(snap *api.Snapshot, now time.Time) []api.Change {
	account := Account(snap)
	if account == nil || account.Of != "" {
		return nil
	}
	account.Of = snap.Cluster.Authority.ID()
	rememberRoots(account, Settings(snap))
	return []api.Change{WriteAccount(snap, account, now)}
}
