package clitest

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Cluster returns a cluster of two nodes and two services. One node is down, and one service lacks a task.
func Cluster() *overview.Cluster {
	now := time.Date(2030, 1, 2, 14, 2, 0, 0, time.Local)
	service := func(name string, status api.ServiceStatus) api.ServiceEntry {
		return api.ServiceEntry{Service: api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{Name: name}}, Status: status}
	}
	web := api.Usage{CPU: 1.25, Memory: 340 << 20, Connections: 12, NewConnections: 2.5, Handshake: 1200 * time.Microsecond}
	db := api.Usage{CPU: 0.1, Memory: 3 << 30, Connections: 40}
	c := &overview.Cluster{
		Nodes: []api.NodeEntry{
			{Node: api.Node{ID: "1", Hostname: "n1", State: api.NodeReady}, Leader: true},
			{Node: api.Node{ID: "2", Hostname: "n2", State: api.NodeDown}, SeenAgo: 4 * time.Minute},
		},
		Services: []api.ServiceEntry{
			service("shop_db", api.ServiceStatus{Desired: 1, Running: 1, Converged: true}),
			service("shop_web", api.ServiceStatus{Desired: 2, Running: 1, Unplaceable: true, Reason: "no node has memory"}),
		},
		Events: []api.ClusterEvent{
			{At: now.Add(-time.Hour), Kind: api.KindService, Name: "shop_web", What: "scaled", Why: "from 1 to 2 replicas"},
			{At: now.Add(-10 * time.Second), Kind: api.KindNode, Name: "n2", What: "down"},
		},
		Usage: &api.ClusterUsage{
			At: now,
			Nodes: []api.NodeUsage{
				{ID: "1", Name: "n1", Usage: api.Usage{CPU: 1.5, Memory: 4 << 30, Connections: 52, NewConnections: 2.5}, Tasks: 2, CPUs: 4, MemoryTotal: 8 << 30, Disks: []api.DiskUsage{{Size: 10, Free: 6}}},
				{ID: "2", Name: "n2", Error: "is down"},
			},
			Services: []api.ServiceUsage{{ID: "shop_db", Name: "shop_db", Usage: db, Tasks: 1}, {ID: "shop_web", Name: "shop_web", Usage: web, Tasks: 1}},
			Tasks: []api.TaskUsage{
				{Name: "shop_db.1", Service: "shop_db", Node: "n1", Usage: db, MemoryLimit: 4 << 30},
				{Name: "shop_web.1", Service: "shop_web", Node: "n1", Usage: web},
			},
		},
	}
	c.Usage.Services[1].Requests = 120
	return c
}
