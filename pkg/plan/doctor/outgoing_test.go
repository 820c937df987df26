package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestOutgoing(t *testing.T) {
	const (
		noPort = "warn: in the last 10m0s, the kernel has dropped 60 packets of new connections: NAT probably had no free port for one destination"
		raise  = "nf_conntrack_max=2000`"
	)
	for name, c := range map[string]struct {
		tracking api.Tracking
		want, do string
	}{
		"quiet":         {api.Tracking{Entries: 799, Limit: 1000}, "ok: the kernel tracks 799 of at most 1000 connections", ""},
		"a few clashes": {api.Tracking{Entries: 5, Limit: 1000, InsertFailed: 20, Drop: 23}, "ok: the kernel tracks 5 of at most 1000 connections", ""},
		"no limit":      {api.Tracking{Entries: 5}, "ok: the kernel tracks 5 connections, without a limit", ""},
		"no free port":  {api.Tracking{Entries: 5, Limit: 1000, InsertFailed: 60, Drop: 60}, noPort, "spread them"},
		"nearly full": {api.Tracking{Entries: 800, Limit: 1000},
			"warn: the kernel tracks 800 of at most 1000 connections: when its table is full, new connections to the outside fail", raise},
		"was full": {api.Tracking{Entries: 5, Limit: 1000, InsertFailed: 1, Drop: 31, EarlyDrop: 70},
			"warn: the kernel tracks 5 of at most 1000 connections; in the last 10m0s, its full table has refused or forgotten 100", raise},
	} {
		facts := healthy()
		facts.Tracking, c.tracking.Period = &c.tracking, 10*time.Minute
		var got []string
		for _, f := range evaluate(facts) {
			if f.Check != "outgoing" {
				continue
			}
			got = append(got, string(f.Level)+": "+f.Found)
			if !strings.Contains(f.Do, c.do) {
				t.Errorf("%s: the advice %q lacks %q", name, f.Do, c.do)
			}
		}
		if diff := cmp.Diff([]string{c.want}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
