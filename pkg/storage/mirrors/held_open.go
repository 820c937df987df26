package mirrors

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// heldOpen names the processes for which a mirror's last switch has waited. No decision depends on it.
type heldOpen struct {
	Mirror   string `json:"mirror"` // the ID
	Hostname string `json:"hostname"`
	By       string `json:"by"`
}

// heldOpenRecords has them by the names of their volumes.
var heldOpenRecords = api.RecordKind[heldOpen]{Name: "mirror held open"}

// noteHolders logs the processes for which an unmount waits, and keeps their names for the release.
func (c *localCopy) noteHolders(status blockdev.Status) {
	if !status.Held || c.primary.heldBy != "" {
		return
	}
	c.primary.heldBy = nameHolders(status.Holders)
	c.Log.Warn("a mirror's unmount waits for processes that hold it open; after 5 s they get I/O errors", "volume", c.Name, "holders", c.primary.heldBy)
}

func nameHolders(holders []blockdev.Holder) string {
	if len(holders) == 0 {
		return "a process or a mount that orch could not find"
	}
	var names []string
	for _, h := range holders {
		name := fmt.Sprintf("%q (process %d)", h.Program, h.PID)
		if h.ByMount {
			name = "a mount in the namespace of " + name
		}
		names = append(names, name)
	}
	return overview.Enumerate(names, "and")
}

// planHeldOpen returns the changes for an accepted release of m: its holders replace those of the last one.
func planHeldOpen(snap *api.Snapshot, m *api.Mirror, p *volume.Proposal) []api.Change {
	if p.Why == "" {
		return heldOpenRecords.Delete(snap, m.Volume)
	}
	put, _ := heldOpenRecords.Put(snap, m.Volume, &heldOpen{Mirror: m.ID, Hostname: m.Primary.Hostname, By: p.Why}) // the switch goes on without it
	return put
}

// heldBy returns the holders of a mirror's last release, if that was on this host; or "".
func heldBy(snap *api.Snapshot, m *api.Mirror, hostname string) string {
	held, _ := heldOpenRecords.Get(snap, m.Volume)
	if held == nil || held.Mirror != m.ID || held.Hostname != hostname {
		return ""
	}
	return held.By
}
