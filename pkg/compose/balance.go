package compose

import (
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// balance converts the keys of a service's x-orch that steer the load balancer.
func (c *converter) balance(at string, given map[string]any) (balance api.Balance) {
	if value, ok := given["affinity"]; ok {
		if value != string(api.AffinityClient) {
			c.failAt(at+".affinity", fmt.Sprintf("%v is not an affinity", value), "use client")
		}
		balance.Affinity = api.AffinityClient
	}
	if value, ok := given["prefer"]; ok {
		if value != "local" {
			c.failAt(at+".prefer", fmt.Sprintf("%v is not a preference", value), "use local")
		}
		balance.Local = true
	}
	if value, ok := given["eject"]; ok {
		balance.KeepOutliers = !c.yes(at+".eject", value)
	}
	if value, ok := given["slow_start"]; ok {
		at := at + ".slow_start"
		balance.SlowStart = c.someTime(at, value)
		if balance.SlowStart > api.MaxSlowStart {
			c.failAt(at, fmt.Sprintf("%v is too long for a slow start", value), "give at most 1h")
		}
	}
	if value, ok := given["client_wait"]; ok {
		balance.ClientWait = c.clientWait(at+".client_wait", value)
	}
	return balance
}

func (c *converter) clientWait(at string, value any) api.ClientWait {
	d, err := time.ParseDuration(fmt.Sprint(value))
	switch {
	case err != nil || d < 0:
		c.failAt(at, fmt.Sprintf("%v is not a duration", value), "write for example 10s, or 0 to refuse clients at once")
	case d > api.MaxClientWait:
		c.failAt(at, fmt.Sprintf("%v is longer than clients try to connect", value), "give at most 2m")
	case d == 0:
		return api.NoClientWait
	}
	return api.ClientWait(d)
}
