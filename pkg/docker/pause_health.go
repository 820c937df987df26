package docker

import (
	"cmp"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/freezer"
)

// addPauses corrects the state of a running application for its pauses. The engine is unaware of pauses, and
// continues to run health checks, which fail.
func (e *Engine) addPauses(s *api.ContainerState, id api.TaskID, c *container.InspectResponse) {
	if s.Phase != api.ContainerRunning {
		return
	}
	pauses, _ := e.cfg.pauseRecord(id).Pauses() // unreadable: the engine's verdict holds
	s.Paused = pauses.Lasting()
	if s.Health == api.HealthUnhealthy && c.Config != nil && c.Config.Healthcheck != nil && excused(c.State.Health, c.Config.Healthcheck, pauses) {
		s.Health = api.HealthExcused
	}
}

// excused reports whether an unhealthy container has failed too few checks outside its pauses.
func excused(h *container.Health, check *container.HealthConfig, pauses freezer.Pauses) bool {
	logged := h.Log[max(0, len(h.Log)-h.FailingStreak):] // the engine logs the last five checks
	if len(logged) == 0 {
		return false
	}
	inPauses := 0
	for _, probe := range logged {
		if slices.ContainsFunc(pauses, func(p freezer.Pause) bool { return p.Overlaps(probe.Start, probe.End) }) {
			inPauses++
		}
	}
	// For the earlier failures, assume the most that the pauses can have caused. The defaults are the engine's.
	const usual = 30 * time.Second
	interval, earlier, most := cmp.Or(check.Interval, usual), h.FailingStreak-len(logged), 0
	to := logged[0].Start
	from := to.Add(-time.Duration(earlier) * (interval + cmp.Or(check.Timeout, usual) + time.Second)) // a check takes time to start
	for _, p := range pauses {
		if p.Overlaps(from, to) {
			most += 2 + int(cmp.Or(p.Ended, to).Sub(p.Began)/interval)
		}
	}
	inPauses += min(earlier, most)
	return inPauses > 0 && h.FailingStreak-inPauses < cmp.Or(check.Retries, 3)
}
