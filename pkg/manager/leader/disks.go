package leader

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// BrokenDisks returns the managers whose disks store no changes, as far as this manager knows, sorted by hostname.
func (r *Replica) BrokenDisks() []api.BrokenDisk {
	var disks []api.BrokenDisk
	for id, fault := range r.Raft.Stats().DiskFaults {
		disks = append(disks, api.BrokenDisk{Hostname: r.hostname(id), Fault: fault})
	}
	slices.SortFunc(disks, func(a, b api.BrokenDisk) int { return strings.Compare(a.Hostname, b.Hostname) })
	return disks
}

// WhyNothingIsStored names the managers that are missing from the quorum. It returns "" if enough managers
// can write, or if no disk is among the causes.
func (r *Replica) WhyNothingIsStored() string {
	group := r.Raft.Stats()
	if len(group.DiskFaults) == 0 || group.CanStore() {
		return ""
	}
	var silent []string
	for _, id := range group.Silent {
		silent = append(silent, r.hostname(id))
	}
	slices.Sort(silent)
	return api.DescribeDisks(r.BrokenDisks(), silent)
}

// hostname returns the name of a node, or its ID if the state lacks the node.
func (r *Replica) hostname(id api.NodeID) string {
	if node := r.LastKnown().Nodes[id]; node != nil {
		return node.Hostname
	}
	return string(id)
}
