package observe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// keptLogs is what the nodes have of ended tasks. The state has forgotten most of these tasks.
type keptLogs struct {
	tasks   []*api.Task        // with only the fields that a node knows
	silent  map[string]bool    // the services of the tasks that have printed nothing, and are not among tasks
	gone    map[string]goneLog // by service: the latest output that a node has removed
	unknown []*api.LogChunk    // notices about nodes that have not answered, or were removed
	absent  []api.NodeID       // the nodes that unknown calls down or removed
}

type goneLog struct {
	ended time.Time
	host  string
}

// wantsOnlyTheEnd reports whether a query is only for the latest lines. It then gets no forgotten task: Tail counts for
// each task, and there may be thousands.
func wantsOnlyTheEnd(options api.LogOptions) bool {
	return options.Tail > 0 && options.Since.IsZero() && options.Until.IsZero() && options.Grep == ""
}

// askKept asks all nodes for the kept logs of a stack, or of some of its services.
func (s *Server) askKept(ctx context.Context, stack string, services []string, options api.LogOptions) *keptLogs {
	kept := &keptLogs{silent: make(map[string]bool), gone: make(map[string]goneLog)}
	subject := stack
	if len(services) == 1 {
		subject = services[0]
	}
	missing := "output may be missing: "
	if options.Access != "" {
		missing = "requests may be missing: "
	}
	lacks := func(host, why string) {
		kept.unknown = append(kept.unknown, notice(subject, host, missing+"node "+host+" "+why))
	}
	snap := s.Replica.Snapshot()
	var hosts []string
	if kept.absent, hosts = removedSince(snap, beginOf(options, s.Now())); len(hosts) == 1 {
		lacks(hosts[0], "was removed")
	} else if len(hosts) > 1 {
		kept.unknown = append(kept.unknown, notice(subject, hosts[0], missing+"nodes "+strings.Join(hosts, ", ")+" were removed"))
	}
	var asked []*api.Node
	for _, node := range find.Nodes(snap) {
		switch {
		case node.State == api.NodeDown:
			lacks(node.Hostname, "is down")
			kept.absent = append(kept.absent, node.ID)
		case node.Info.Speaks() < api.ThisProtocol:
			lacks(node.Hostname, "runs orch "+api.OldestRelease+", which keeps only the last five tasks of a replica")
		default:
			asked = append(asked, node)
		}
	}
	req := &api.KeptLogsRequest{Stack: stack, Services: services, Since: options.Since, Until: options.Until}
	for _, a := range feature.AskNodes(ctx, s.Manager, api.CallKeptLogs, asked, req, orderPatience).Nodes {
		if a.Answer == nil {
			lacks(a.Hostname, a.Error)
			continue
		}
		for _, log := range a.Answer.Logs {
			if log.Empty {
				kept.silent[log.Service] = true
				continue
			}
			kept.tasks = append(kept.tasks, &api.Task{
				ID: log.Task, ServiceName: log.Service, Slot: log.Slot, NodeID: a.Node, CreatedAt: log.Started,
				Status: api.TaskStatus{State: api.TaskShutdown},
			})
		}
		for _, log := range a.Answer.Gone {
			if log.Ended.After(kept.gone[log.Service].ended) {
				kept.gone[log.Service] = goneLog{log.Ended, a.Hostname}
			}
		}
	}
	return kept
}

// beginOf returns the time from which a query expects output. Without Since, it expects a week.
func beginOf(options api.LogOptions, now time.Time) time.Time {
	return cmp.Or(options.Since, cmp.Or(options.Until, now).AddDate(0, 0, -api.KeptLogDays))
}

// removedSince returns the nodes that were removed after a time, and their sorted hostnames. Their output went with them.
func removedSince(snap *api.Snapshot, since time.Time) (ids []api.NodeID, hosts []string) {
	removed, _ := api.RemovedNodes.All(snap) // fails only if a newer version has written them
	for id, node := range removed {
		if node.RemovedAt.After(since) {
			ids, hosts = append(ids, api.NodeID(id)), append(hosts, node.Hostname)
		}
	}
	slices.Sort(hosts)
	return ids, slices.Compact(hosts)
}

// knowsAllTasks reports whether the state surely has each task that a service has run. It forgets those of a full slot,
// of a slot that is no longer wanted, and of a removed node.
func knowsAllTasks(snap *api.Snapshot, svc *api.Service) bool {
	if svc.Spec.Mode != api.ModeReplicated || svc.CreatedAt.IsZero() || !svc.UpdatedAt.Equal(svc.CreatedAt) {
		return false
	}
	inSlot := make(map[int]int)
	for _, t := range find.Tasks(snap, svc.ID) {
		if inSlot[t.Slot]++; inSlot[t.Slot] == api.KeptTasks {
			return false
		}
	}
	removed, _ := removedSince(snap, svc.CreatedAt)
	return len(removed) == 0
}

// knows reports whether a node has or had output of a service. The empty name stands for any service.
func (k *keptLogs) knows(service string) bool {
	if service == "" {
		return len(k.tasks) > 0 || len(k.silent) > 0 || len(k.gone) > 0
	}
	_, had := k.gone[service]
	return had || k.silent[service] || slices.ContainsFunc(k.tasks, func(t *api.Task) bool { return t.ServiceName == service })
}

// announce tells the caller which output the answer lacks.
func (k *keptLogs) announce(send func(*api.LogChunk) error) error {
	notices := slices.Clone(k.unknown)
	for _, service := range api.SortedKeys(k.gone) {
		gone := k.gone[service]
		notices = append(notices, notice(service, gone.host, fmt.Sprintf(
			"older output is gone: that of some tasks which ended up to %s. Nodes keep it for %d days, within their limits",
			gone.ended.UTC().Format(time.RFC3339), api.KeptLogDays)))
	}
	for _, chunk := range notices {
		if err := send(chunk); err != nil {
			return err
		}
	}
	return nil
}

// notice returns a message about a service or a stack.
func notice(subject, host, text string) *api.LogChunk {
	return &api.LogChunk{Task: subject, Node: host, Stderr: true, Notice: true, Data: []byte("orch: " + text + "\n")}
}

// forgotten returns the kept tasks that no reader has yet: a list for each slot and node, the oldest task first.
func (j *joined) forgotten(snap *api.Snapshot, options api.LogOptions) [][]*source {
	type place struct {
		name string
		node api.NodeID
	}
	options.Follow = false
	slots := make(map[place][]*source)
	slices.SortFunc(j.kept, (*api.Task).CompareAge)
	for _, t := range j.kept {
		if j.begun[t.ID] {
			continue
		}
		j.begun[t.ID] = true
		from := j.newSource(snap, t, options)
		from.forgotten = true
		at := place{from.name, t.NodeID}
		slots[at] = append(slots[at], from)
	}
	j.kept = nil
	return slices.SortedFunc(maps.Values(slots), func(a, b []*source) int { return cmp.Compare(a[0].name, b[0].name) })
}
