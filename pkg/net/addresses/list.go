package addresses

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/reboot"
)

// patience is how long an address may have no holder, or several, before that is a problem.
const patience = 5 * time.Second

// Entries describes all addresses, as this node knows them.
func (k *Keeper) Entries(snap *api.Snapshot, now time.Time) ([]api.AddressEntry, error) {
	list, err := List(snap)
	entries := make([]api.AddressEntry, len(list))
	for i, a := range list {
		status, _ := k.status()
		entries[i] = describe(snap, a, status[a.Addr], now)
		entries[i].Problem = cmp.Or(entries[i].Problem, k.conflicts.problem(a.Addr))
	}
	return entries, err
}

// problems judges by the reports that this manager's node hears.
func (k *Keeper) problems(snap *api.Snapshot, now time.Time) (found []api.Problem) {
	entries, err := k.Entries(snap, now)
	if err != nil {
		return []api.Problem{{Kind: api.KindAddress, Name: "list", Code: api.ProblemUnreadable, Why: err.Error(), Do: "upgrade all managers"}}
	}
	for _, e := range entries {
		if e.Problem != nil {
			found = append(found, *e.Problem)
		}
	}
	return found
}

// describe returns an address's row. The status is zero while this node does not know the address.
func describe(snap *api.Snapshot, a api.FloatingAddress, status addressholder.Status, now time.Time) api.AddressEntry {
	e := api.AddressEntry{FloatingAddress: a, Holders: []string{}, Eligible: []string{}, Ineligible: make(map[string]string)}
	for _, h := range slices.Backward(status.Holders) {
		e.Holders, e.Since = slices.Insert(e.Holders, 0, find.Hostname(snap, h.Node)), h.Since
	}
	for _, n := range find.Nodes(snap) {
		why, reports := status.Unfit[n.ID]
		if setting := excluded(snap, n, a.Labels); setting != "" {
			why = setting
		} else if !reports {
			why = isSilent
		}
		if why == "" {
			e.Eligible = append(e.Eligible, n.Hostname)
		} else {
			e.Ineligible[n.Hostname] = why
		}
	}
	if len(e.Holders) == 1 {
		e.Warnings = warnPorts(snap, a.Addr, status.Holders[0].Node)
	}
	if len(e.Holders) != 1 && !status.Changed.IsZero() && now.Sub(status.Changed) >= patience {
		code, why, do := diagnose(&e)
		e.Problem = &api.Problem{Kind: api.KindAddress, Name: a.Addr.String(), Code: code, Why: why, Do: do}
		e.Problem.Planned = len(e.Holders) == 0 && len(e.Eligible) == 0 && awaitsReboot(snap, a, now)
	}
	return e
}

// awaitsReboot reports whether a node that could hold an address reboots as planned.
func awaitsReboot(snap *api.Snapshot, a api.FloatingAddress, now time.Time) bool {
	planned := reboot.PlannedAt(snap, now)
	return slices.ContainsFunc(find.Nodes(snap), func(n *api.Node) bool {
		setting := excluded(snap, n, a.Labels)
		return planned.Reboots(n.ID) && (setting == "" || setting == isDrained)
	})
}

// diagnose returns the cause and the advice for an address with no holder or with several.
func diagnose(e *api.AddressEntry) (code api.ProblemCode, why, do string) {
	const network = "`orch doctor` checks the network between the nodes"
	if len(e.Holders) > 1 {
		return api.ProblemAddressSplit, fmt.Sprintf("several nodes hold it, because they do not hear each other: %s", strings.Join(e.Holders, ", ")), network
	}
	if len(e.Eligible) > 0 {
		return api.ProblemAddressUnheld, "no node that this manager hears holds it: most nodes are missing, and a node behind a partition may hold it", network
	}
	byReason := make(map[string][]string)
	for _, name := range api.SortedKeys(e.Ineligible) {
		byReason[e.Ineligible[name]] = append(byReason[e.Ineligible[name]], name)
	}
	var causes []string
	for _, reason := range api.SortedKeys(byReason) {
		names := byReason[reason]
		if len(names) > 1 {
			reason += fmt.Sprintf(" (and %d more)", len(names)-1)
		}
		causes = append(causes, names[0]+" "+reason)
	}
	switch {
	case byReason[isDrained] != nil:
		do = fmt.Sprintf("`orch node activate %s`", shell.Word(byReason[isDrained][0]))
	case byReason[lacksLabel] != nil:
		do = fmt.Sprintf("give a node %s: `orch node update --label-add KEY=VALUE %s`", labelText(e.Labels), shell.Word(byReason[lacksLabel][0]))
	case byReason[noEntrance] != nil:
		do = fmt.Sprintf("`orch node update --label-add entrance=true %s`", shell.Word(byReason[noEntrance][0]))
	default:
		do = fmt.Sprintf("bring back a node in the address's subnet, or remove the address with `orch address rm %s`", shell.Word(e.Addr.String()))
	}
	return api.ProblemAddressUnheld, "no node can hold it: " + strings.Join(causes, "; "), do
}

func labelText(labels map[string]string) string {
	var list []string
	for _, key := range api.SortedKeys(labels) {
		list = append(list, key+"="+labels[key])
	}
	if len(list) == 1 {
		return "the label " + list[0]
	}
	return "the labels " + strings.Join(list, ", ")
}
