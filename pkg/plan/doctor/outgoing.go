package doctor

import (
	"fmt"
	"time"
)

const (
	// fullPercent is the fill at which the table of tracked connections gets a warning, as the data plane's tables do.
	fullPercent = 80
	// fewFailures are harmless: two packets that begin one flow on two CPUs clash too, and a retry follows.
	fewFailures = 20
)

// outgoing checks the kernel's connection tracking. A node of 0.6.0 does not report it.
func outgoing(f *node) []Finding {
	t := f.Tracking
	if t == nil {
		return nil
	}
	fill := fmt.Sprintf("the kernel tracks %d of at most %d connections", t.Entries, t.Limit)
	if t.Limit == 0 {
		fill = fmt.Sprintf("the kernel tracks %d connections, without a limit", t.Entries)
	}
	raise := fmt.Sprintf("let the tasks reuse their connections, or run `sysctl -w net.netfilter.nf_conntrack_max=%d` on that node, and keep the setting in /etc/sysctl.d", 2*t.Limit)
	period := t.Period.Round(time.Second)
	withoutRoom := t.EarlyDrop + t.Drop - min(t.Drop, t.InsertFailed)
	var out []Finding
	switch {
	case t.Limit == 0:
	case withoutRoom > fewFailures:
		out = append(out, bad(Warn, raise, "%s; in the last %v, its full table has refused or forgotten %d", fill, period, withoutRoom))
	case t.Entries*100 >= t.Limit*fullPercent:
		out = append(out, bad(Warn, raise, "%s: when its table is full, new connections to the outside fail", fill))
	}
	if t.InsertFailed > fewFailures {
		out = append(out, bad(Warn, "let the tasks reuse their connections, or spread them over more nodes; `conntrack -L` on that node shows the destination",
			"in the last %v, the kernel has dropped %d packets of new connections: NAT probably had no free port for one destination", period, t.InsertFailed))
	}
	if len(out) == 0 {
		out = append(out, ok("%s", fill))
	}
	return out
}
