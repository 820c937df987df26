package change_test

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestAdviceOfADrain(t *testing.T) {
	const (
		outage  = "service shop_db has no serving task while it moves"
		either  = ". A second replica or order: start-first avoids that"
		replica = ". A second replica avoids that"
		order   = ". The setting order: start-first avoids that"
	)
	for name, tt := range map[string]struct {
		services []string
		advice   string
	}{
		"no data":                      {[]string{"db: {image: web}"}, either},
		"uploads with many writers":    {[]string{"db: {image: web, volumes: ['many:/uploads']}"}, either},
		"a sidecar":                    {[]string{"db: {image: web}", "proxy: {image: proxy, network_mode: 'service:db'}"}, replica},
		"the node's network":           {[]string{"db: {image: web, network_mode: host}"}, replica},
		"anonymous volumes":            {[]string{"db: {image: web, volumes: [/data]}"}, order},
		"a singleton":                  {[]string{"db: {image: web, x-orch: {singleton: true}}"}, ""},
		"a database on a share":        {[]string{postgres("db", "nfs", "x-orch: {singleton: false}")}, ""},
		"a database in a shared path":  {[]string{postgres("db", "/mnt/db", "x-orch: {singleton: false}")}, ""},
		"a file of SQLite":             {[]string{"db: {image: web, volumes: ['/mnt/db:/app.db']}"}, ""},
		"another program on a share":   {[]string{"db: {image: redis, volumes: ['nfs:/data']}"}, ""},
		"both replicas on the node":    {[]string{"db: {image: web, deploy: {replicas: 2, update_config: {parallelism: 0}}}"}, order},
		"no node for a second replica": {[]string{"db: {image: web, deploy: {update_config: {parallelism: 0}}}"}, order},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			onlyN1 := strings.Contains(tt.services[0], "parallelism")
			if onlyN1 { // until the drain
				c.do(availability("n2", api.AvailabilityPause))
			}
			c.do(c.databases(tt.services...))
			plan, err := c.plan(availability("n2", api.AvailabilityActive), availability("n1", api.AvailabilityDrain))
			if err != nil {
				t.Fatal(err)
			}
			got := "no outage"
			for _, w := range plan.Consequences().Warnings {
				if advice, is := strings.CutPrefix(w, outage); is {
					got = advice
				}
			}
			if got != tt.advice {
				t.Errorf("got the advice %q, want %q", got, tt.advice)
			}
		})
	}
}
