// Package capacity says whether a state fits into the nodes' data planes and the managers' memory. It is a planner.
//
// It counts from the specs, and for the worst case: each slot has its task, each update is under way, and a task runs on
// any node that its constraints allow. So the leader's own steps need no check, and a state that fits today still
// fits after a drain or the loss of a node. countNetworkPairs is the exception.
package capacity

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// table is a map of the data plane that the state fills.
type table int

const (
	nodes table = iota
	endpoints
	frontends
	backends
	callers
	networkPairs
	reachEntries
	listEntries
	tables // their number
)

// amounts has a number of entries for each table.
type amounts [tables]int

const (
	// mostListEntries is the room for named lists and blocks in the trie of rules.
	mostListEntries = 600_000
	// otherRuleEntries is the room that the trie keeps beside the lists of reach: twice mostListEntries, because new
	// ranges come before old ones go, and the rest for ports, allow and trusted proxies. Their own limits keep them below it.
	otherRuleEntries = 1 << 21
)

// Limit is the room for something, with its words for users.
type Limit struct {
	What    string // in the plural
	Most    int
	Instead string
}

var limits = [tables]Limit{
	nodes:        {"nodes", api.MaxNodes, "remove the nodes that are gone, with `orch node rm`"},
	endpoints:    {"tasks with an address", api.MaxEndpoints, "use fewer replicas"},
	frontends:    {"virtual IPs and published ports", api.MaxFrontends, "for large ranges of ports use `network_mode: host`; `endpoint_mode: dnsrr` needs no virtual IP"},
	backends:     {"backends", api.MaxBackends, "each task is a backend of its virtual IP and of each published port, so use fewer replicas or ports"},
	callers:      {"tasks with a reach on one node", api.MaxCallers, "use fewer replicas, or set `max_replicas_per_node`"},
	networkPairs: {"pairs of network combinations", api.MaxNetworkPairs, "put fewer stacks on one shared network"},
	reachEntries: {"addresses in the lists of reach", api.MaxRuleEntries - otherRuleEntries, "name large services in fewer lists"},
	listEntries:  {"ranges of named lists and blocks", mostListEntries, "trust fewer proxies inside blocked ranges: each one splits such a range into many"},
}

// Excess is a limit that changes would exceed.
type Excess struct {
	Limit
	Needed int
	// Service is the changed service that adds most; "" if the cause is no single service.
	Service string
}

func (e *Excess) String() string {
	holder := "a node"
	if e.Limit == taskLimit {
		holder = "a manager"
	}
	text := fmt.Sprintf("the cluster would need room for %d %s, but %s has room for %d", e.Needed, e.What, holder, e.Most)
	if e.Service != "" {
		text += ", and service " + e.Service + " adds most"
	}
	return text
}

// Check returns the Excess of changes as an error for users, or nil.
func Check(snap *api.Snapshot, changes []api.Change) error {
	if e := Exceeded(snap, changes); e != nil {
		return api.Errorf(api.CodeConflict, "%v. Nothing was changed: %s", e, e.Instead)
	}
	return nil
}

// Exceeded returns the first limit that the state would exceed after the changes, and by more than before; nil if there
// is none. So a state that an older version has overfilled can shrink, and change in all other ways.
// A restore or a recovery always passes: the cluster accepts no other change before it.
func Exceeded(snap *api.Snapshot, changes []api.Change) *Excess {
	excess := exceededTable(snap, changes)
	if excess == nil {
		excess = exceededTasks(snap, changes)
	}
	if excess == nil || snap.With(changes).Version().Epoch != snap.Version().Epoch {
		return nil
	}
	return excess
}

// exceededTable is Exceeded for the data planes.
func exceededTable(snap *api.Snapshot, changes []api.Change) *Excess {
	withLists := slices.ContainsFunc(changes, func(c api.Change) bool { return mayGrowLists(snap, c) })
	if !withLists && !slices.ContainsFunc(changes, func(c api.Change) bool { return mayGrow(snap, c) }) {
		return nil
	}
	demandOf := count
	if withLists {
		demandOf = countWithLists
	}
	after := demandOf(snap.With(changes))
	var before *demand
	for t, limit := range limits {
		if after.total[t] <= limit.Most {
			continue
		}
		if before == nil {
			before = demandOf(snap)
		}
		if after.total[t] > before.total[t] {
			return &Excess{Limit: limit, Needed: after.total[t], Service: addsMost(table(t), before, after, changes)}
		}
	}
	return nil
}

// addsMost returns the name of the changed service whose entries in a table grow most, or "".
func addsMost(t table, before, after *demand, changes []api.Change) (name string) {
	most := 0
	for _, c := range changes {
		if c.Service == nil {
			continue
		}
		if added := after.byService[c.Service.ID][t] - before.byService[c.Service.ID][t]; added > most {
			most, name = added, c.Service.Spec.Name
		}
	}
	return name
}

// mayGrow reports whether a change alters anything that count reads, apart from tasks. A removal never does.
func mayGrow(snap *api.Snapshot, c api.Change) bool {
	switch {
	case c.Delete:
		return false
	case c.Node != nil:
		old := snap.Nodes[c.Node.ID]
		return old == nil || old.Role != c.Node.Role || old.Hostname != c.Node.Hostname || !maps.Equal(old.Labels, c.Node.Labels)
	case c.Service != nil:
		old := snap.Services[c.Service.ID]
		return old == nil || !reflect.DeepEqual(counted(&old.Spec), counted(&c.Service.Spec))
	}
	return false
}

// mayGrowLists reports whether a change alters a named list or the trusted proxies. Other changes do not decode the
// lists: mostListEntries has room for all blocks, and for the ranges that nodes split.
func mayGrowLists(snap *api.Snapshot, c api.Change) bool {
	switch {
	case c.Delete:
		return false
	case c.Record != nil:
		return c.Record.Kind == api.ListKind
	case c.Cluster != nil:
		old, next := snap.Cluster, c.Cluster
		return !slices.Equal(old.TrustedLists(), next.TrustedLists()) || !slices.Equal(old.TrustedProxies(), next.TrustedProxies())
	}
	return false
}

// counted returns the parts of a spec that count reads.
func counted(s *api.ServiceSpec) api.ServiceSpec {
	return api.ServiceSpec{
		Name: s.Name, Alias: s.Alias, Mode: s.Mode, Replicas: s.Replicas, MaxConcurrent: s.MaxConcurrent, Job: s.Job,
		Networks: s.Networks, NetworkAliases: s.NetworkAliases, Links: s.Links, EndpointMode: s.EndpointMode, Ports: s.Ports, Reach: s.Reach,
		Placement: api.Placement{Constraints: s.Placement.Constraints, MaxReplicasPerNode: s.Placement.MaxReplicasPerNode},
		Update:    api.UpdateConfig{Order: s.Update.Order}, Rollback: api.UpdateConfig{Order: s.Rollback.Order},
		Task: api.TaskSpec{NetworkMode: s.Task.NetworkMode},
	}
}
