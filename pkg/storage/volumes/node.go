package volumes

import (
	"context"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// sweepInterval is the interval at which a node removes unused anonymous volumes.
const sweepInterval = time.Hour

// made describes volumes of this node for preflight.
func (cfg Config) made(ctx context.Context, req *api.VolumeNames) (*api.MadeVolumes, error) {
	volumes, err := cfg.Engine.MadeVolumes(ctx, req.Names)
	return &api.MadeVolumes{Volumes: volumes}, err
}

func (cfg Config) run(ctx context.Context) error {
	var loops sync.WaitGroup
	loops.Go(func() { cfg.report(ctx) })
	loops.Go(func() { cfg.sweep(ctx) })
	loops.Go(func() { cfg.refreshStamps(ctx) })
	loops.Wait()
	return nil
}

// report tells the managers at once when a user creates a volume: the next deploy must find the data in it.
func (cfg Config) report(ctx context.Context) {
	for ctx.Err() == nil {
		_ = cfg.Engine.WatchVolumes(ctx, cfg.Changed) // the agent reports engines that do not answer
		wait.Sleep(ctx, time.Second)
	}
}

// sweep removes the anonymous volumes of slots that no longer exist.
func (cfg Config) sweep(ctx context.Context) {
	for wait.Sleep(ctx, sweepInterval) {
		view := cfg.View()
		if view == nil || view.Cluster == nil {
			continue
		}
		err := cfg.Engine.SweepVolumes(ctx, time.Now(), func(id api.ServiceID, slot int) bool { return hasSlot(view.Services[id], slot) })
		if err != nil && ctx.Err() == nil {
			cfg.Log.Warn("cannot remove anonymous volumes of old tasks", "err", err)
		}
	}
}

// hasSlot reports whether a service has a slot. A removed service (nil) has none. A service that
// is scaled to 0 keeps all.
func hasSlot(svc *api.Service, slot int) bool {
	switch {
	case svc == nil:
		return false
	case svc.Spec.Mode.Global():
		return slot == 0
	}
	return slot > 0 && (slot <= svc.Spec.Replicas || svc.Spec.Replicas == 0)
}
