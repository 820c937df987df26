package webpages

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// nodeRow is a node with its state and load.
type nodeRow struct {
	*api.NodeEntry
	Summary string // of its state
	Health  health
	Note    string
	Load    *api.NodeUsage // nil: unknown
	Trend   *chart         // nil: none
	// CPU, Memory and Disk are the used shares, 0 to 1.
	CPU, Memory, Disk float64
}

func (v *visit) nodeRow(n *api.NodeEntry) *nodeRow {
	row := &nodeRow{NodeEntry: n, Summary: string(n.State), Health: good}
	switch p := v.problem(api.KindNode, n.Hostname); {
	case p != nil:
		row.Health, row.Summary, row.Note = bad, p.State, p.Why
	case n.Availability == api.AvailabilityDrain:
		row.Health = busy
		row.Summary, row.Note = v.drainState(n.ID)
	case n.Availability == api.AvailabilityPause:
		row.Health, row.Summary = busy, "paused"
	}
	if u := find(v.Usage.Nodes, func(u *api.NodeUsage) bool { return u.ID == n.ID }); u != nil && u.Error == "" && n.State == api.NodeReady {
		row.Load, row.CPU, row.Memory = u, u.CPU/float64(max(1, u.CPUs)), float64(u.Memory)/float64(max(1, u.MemoryTotal))
		row.Disk = api.FullestDisk(u.Disks).Used()
	}
	return row
}

// drainState returns a word for the progress of a node's drain, and what is left to do.
func (v *visit) drainState(node api.NodeID) (summary, note string) {
	list, err := ask(v, api.CallTasks, &api.TasksRequest{})
	if err != nil {
		return "draining", "its tasks are unknown: " + err.Error()
	}
	switch drain := overview.DrainOf(node, 0, list.Tasks, v.Services); {
	case drain.IsComplete():
		return "drained", ""
	case drain.AwaitedMigration() != "":
		return "draining", drain.AwaitedMigration()
	case len(drain.Moves) > 0:
		return "draining", drain.Moves[0].String()
	default:
		return "draining", overview.Counted(len(drain.Left), "task") + " left"
	}
}

func (v *visit) nodeTable(nodes []api.NodeEntry, order string, limit int) table[*nodeRow] {
	rows := make([]*nodeRow, len(nodes))
	for i := range nodes {
		rows[i] = v.nodeRow(&nodes[i])
	}
	t := newTable(v.address, rows, order, limit, func(r *nodeRow) *api.Usage {
		if r.Load == nil {
			return nil
		}
		shares := r.Load.Usage // machines differ in size: the fullest one comes first
		shares.CPU, shares.Memory = r.CPU, int64(1e6*r.Memory)
		return &shares
	})
	trend := v.sparklines(api.KindNode)
	for _, row := range t.Rows {
		row.Trend = trend(row.Hostname)
	}
	return t
}

// nodesView lists the nodes.
func nodesView(v *visit) (string, any, error) {
	nodes := slices.DeleteFunc(slices.Clone(v.Nodes), func(n api.NodeEntry) bool {
		return !contains(v.Get("q"), n.Hostname, n.Addr.String(), string(n.Role), string(n.State))
	})
	return "Nodes", v.nodeTable(nodes, "name", maxRows), nil
}

// node returns the node that the address names.
func (v *visit) node() (*api.NodeEntry, error) {
	n := find(v.Nodes, func(n *api.NodeEntry) bool { return n.Hostname == v.name || string(n.ID) == v.name })
	if n == nil {
		return nil, api.Errorf(api.CodeNotFound, "no node is called %q", v.name)
	}
	return n, nil
}

// nodeView shows one node.
func nodeView(v *visit) (string, any, error) {
	n, err := v.node()
	if err != nil {
		return "", nil, err
	}
	cpu, memory := cpuFigure, memoryFigure
	cpu.limit = func(*api.Point) float64 { return float64(n.Info.CPUs) }
	memory.limit = func(*api.Point) float64 { return float64(n.Info.MemoryBytes) }
	tasks, err := v.taskTables(&api.TasksRequest{Node: string(n.ID)})
	var services []string
	for _, t := range tasks.Tasks.Rows {
		services = append(services, t.ServiceName)
	}
	return n.Hostname, struct {
		*nodeRow
		taskTables
		Past   charts
		Events []api.ClusterEvent
	}{
		nodeRow: v.nodeRow(n), taskTables: tasks,
		Past:   v.charts(api.KindNode, n.Hostname, services, []figure{cpu, memory, diskFigure, tasksFigure, openFigure, newFigure}),
		Events: overview.Latest(v.Events, ownEvents, func(e *api.ClusterEvent) bool { return e.Node == n.Hostname || e.ID == string(n.ID) }),
	}, err
}
