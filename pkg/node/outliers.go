package node

import (
	"cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/outliers"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

func (m *member) newOutlierWatch() *outliers.Watch {
	return &outliers.Watch{
		Node: m.self.Node, View: m.agent.Serving, Dataplane: m.network, Routes: m.traffic.routes, Tables: m.fixedTables,
		OpenProbe: func() (outliers.Probe, error) {
			return dataplane.OpenPathProbe(m.self.Addr, cmp.Or(m.self.VXLANPort, api.OverlayPort))
		},
		Log: m.log.With("part", "outliers"),
	}
}

// fixedTables returns the kernel's tables that have no room for a new entry when they are full.
func (m *member) fixedTables() (tables []outlier.Table) {
	for _, t := range m.network.Fill() {
		if !t.Evicts {
			tables = append(tables, outlier.Table{Name: t.Name, Used: t.Used, Size: t.Size, OfPlan: t.OfPlan})
		}
	}
	return tables
}
