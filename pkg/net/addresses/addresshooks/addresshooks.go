// Package addresshooks runs the user's commands that tell a cloud or a DNS provider where the cluster is.
//
// An address hook is a singleton job. The leader stores holders and entrances in the service, and starts the job
// over when they change. Everything else is the core's: one task at a time, secrets, logs and retries.
package addresshooks

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

const (
	// pollInterval is how often the leader looks at gossip while there are hooks.
	pollInterval = 100 * time.Millisecond
	// handoverWait is how long hooks wait for the next holder of an address. Without it each move would cause two runs.
	handoverWait = 2 * time.Second
)

// Config is what the feature needs from its node.
type Config struct {
	// Addresses returns the floating addresses, sorted.
	Addresses func(*api.Snapshot) ([]api.FloatingAddress, error)
	// Holders returns the holder of each address that has one. Its channel is not used: timeouts need polling anyway.
	Holders func() (map[netip.Addr]api.NodeID, <-chan struct{})
	// Alive says which nodes gossip considers alive.
	Alive func() map[api.NodeID]bool
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	return feature.Feature{Name: "address hooks", Check: check, Problems: problems, RunLeader: cfg.lead}
}

// lead keeps the hooks' input current.
func (c Config) lead(ctx context.Context, m *feature.Manager) {
	var gap time.Time // since when an address has no holder
	for logged := ""; ctx.Err() == nil; {
		changed := m.Replica.Changed()
		if len(hooksOf(m.Replica.Snapshot())) == 0 {
			select {
			case <-ctx.Done():
			case <-changed:
			}
		} else {
			_, err := m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) { return c.step(snap, m.Now(), &gap) })
			if err != nil && ctx.Err() == nil && err.Error() != logged {
				logged = err.Error()
				m.Log.Warn("cannot update the address hooks", "err", err)
			}
		}
		wait.Sleep(ctx, pollInterval)
	}
}

// step plans, unless an address is between two holders. It maintains gap.
func (c Config) step(snap *api.Snapshot, now time.Time, gap *time.Time) ([]api.Change, error) {
	addresses, err := c.Addresses(snap)
	if err != nil {
		return nil, err
	}
	holders, _ := c.Holders()
	switch {
	case !slices.ContainsFunc(addresses, func(a api.FloatingAddress) bool { return holders[a.Addr] == "" }):
		*gap = time.Time{}
	case gap.IsZero():
		*gap = now
	}
	if !gap.IsZero() && now.Sub(*gap) < handoverWait {
		return nil, nil
	}
	return plan(snap, addresses, holders, c.Alive(), now)
}

// hooksOf returns the services that are address hooks, or still have a hook's input. A rehearsal has none.
func hooksOf(snap *api.Snapshot) (hooks []*api.Service) {
	if snap.IsRehearsal() {
		return nil
	}
	for _, svc := range snap.Services {
		if svc.Spec.OnAddressChange != nil || svc.HookRun != nil {
			hooks = append(hooks, svc)
		}
	}
	slices.SortFunc(hooks, func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return hooks
}
