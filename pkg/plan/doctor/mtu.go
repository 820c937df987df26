package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// mtu checks the largest packet that reaches each other node. The check overlay reports nodes
// that do not answer at all.
func mtu(f *node) []Finding {
	var good []string
	var out []Finding
	for _, p := range f.Peers {
		switch {
		case p.Overlay.Largest == 0:
		case p.Overlay.Largest == p.Overlay.Tried:
			good = append(good, p.Hostname)
		default:
			do := fmt.Sprintf("`ip link set %s mtu %d`, and the same on every node (the smallest size that is reported); or fix the network between these two nodes", shell.Word(f.Uplink), p.Overlay.Largest)
			out = append(out, bad(Fail, do, "%s has an MTU of %d, but only packets of up to %d bytes reach %s: larger ones are lost",
				f.Uplink, p.Overlay.Tried, p.Overlay.Largest, p.Hostname))
		}
	}
	if len(good) > 0 {
		out = append(out, ok("packets of %d bytes from %s reach %s", f.UplinkMTU, f.Uplink, strings.Join(good, ", ")))
	}
	if len(f.Peers) == 0 {
		out = append(out, ok("%d on %s; there is no other node", f.UplinkMTU, f.Uplink))
	}
	return out
}

// taskMTU finds tasks whose packets do not fit into the tunnel: they started before the
// uplink's MTU was reduced.
func taskMTU(f *node) []Finding {
	want := f.UplinkMTU - api.OverlayOverhead
	var large, small []api.TaskLink
	for _, l := range f.TaskLinks {
		switch {
		case l.MTU > want:
			large = append(large, l)
		case l.MTU < want:
			small = append(small, l)
		}
	}
	var out []Finding
	if len(large) > 0 {
		out = append(out, bad(Warn, restartFor(large), "larger than the tunnel's %d: %s; each connection loses its first large packet", want, withMTU(large)))
	}
	if len(small) > 0 {
		out = append(out, bad(Warn, restartFor(small), "smaller than the tunnel's %d: %s", want, withMTU(small)))
	}
	if len(out) == 0 {
		out = append(out, ok("%d, for %s", want, overview.Counted(len(f.TaskLinks), "task")))
	}
	return out
}

func withMTU(links []api.TaskLink) string {
	var names []string
	for _, l := range links {
		names = append(names, fmt.Sprintf("%s (%d)", cmp.Or(l.Task, l.Device), l.MTU))
	}
	return strings.Join(names, ", ")
}

func restartFor(links []api.TaskLink) string {
	var names []string
	for _, l := range links {
		names = append(names, cmp.Or(l.Task, "TASK"))
	}
	return fmt.Sprintf("`orch restart %s`: a task gets its MTU when it starts", shell.Words(slices.Compact(names)))
}
