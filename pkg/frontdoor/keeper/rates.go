package keeper

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Requests returns the requests per second to each service, between the last two reports of each
// front door.
func (k *Keeper) Requests() map[string]float64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	sum := make(map[string]float64)
	for _, d := range k.doors {
		for service, rate := range d.meter.rates {
			sum[service] += rate
		}
	}
	return sum
}

// requestMeter turns a front door's counters into rates.
type requestMeter struct {
	at     time.Time // of the last report
	totals map[string]uint64
	rates  map[string]float64
}

func (m *requestMeter) add(stats *api.DoorStats, at time.Time) {
	span := at.Sub(m.at)
	if span < time.Second { // reports that have waited in the socket
		return
	}
	totals, rates := make(map[string]uint64), make(map[string]float64)
	for _, use := range stats.Services {
		for _, n := range use.Buckets {
			totals[use.Service] += n
		}
	}
	for service, n := range totals {
		if m.totals != nil && n > m.totals[service] {
			rates[service] = float64(n-m.totals[service]) / span.Seconds()
		}
	}
	*m = requestMeter{at, totals, rates}
}
