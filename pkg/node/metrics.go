package node

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/services"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/operate/metrics"
)

func (m *member) serveMetrics() error {
	if m.MetricsAddr == "" {
		m.metricsAt.Store(new(api.NoMetrics))
		return nil
	}
	l, err := net.Listen("tcp", m.MetricsAddr)
	if err != nil {
		return err
	}
	m.metricsAt.Store(new(l.Addr().String()))
	src := metrics.Sources{
		Node: m.self.Node, Version: m.Version, Dataplane: m.network, Calls: m.network.calls.Calls, View: m.agent.View, Disks: m.disks,
		Names: m.network.names.Stats, Features: m.features, More: m.traffic.collectors, Outliers: m.outliers.Report,
		LabelsFile: m.labelsFile(), Suspects: m.gossip.dead, Tracking: netdev.Tracking,
		Raft: func() (stats consensus.Stats, ok bool) {
			if g := m.manager.Load(); g != nil {
				return g.raft.Stats(), true
			}
			return stats, false
		},
		Certificate: func() (time.Time, time.Duration) {
			credentials := m.id.Credentials()
			return credentials.Expires(), credentials.Life()
		},
		Manager: func() metrics.Manager {
			if g := m.manager.Load(); g != nil {
				return managerMetrics{g.control.Services, g}
			}
			return nil
		},
	}
	m.run("metrics", func(ctx context.Context) error { return metrics.Serve(ctx, l, src) })
	m.run("labels of metrics", func(ctx context.Context) error {
		src.KeepLabels(ctx, m.agent.Serving, m.log)
		return nil
	})
	return nil
}

// These files name the kernel's counters for the next daemon.

func (c *Config) labelsFile() string    { return filepath.Join(c.RunDir, "labels.json") }
func (c *Config) frontendsFile() string { return filepath.Join(c.RunDir, "frontends.json") }

func (c *Config) removeLabels() error {
	return errors.Join(os.RemoveAll(c.labelsFile()), os.RemoveAll(c.frontendsFile()))
}

// managerMetrics implements metrics.Manager.
type managerMetrics struct {
	*services.Server
	manager *manager
}

func (m managerMetrics) Snapshot() *api.Snapshot { return m.Listed() }

func (m managerMetrics) Usage(ctx context.Context, req *api.UsageRequest) (*api.ClusterUsage, error) {
	return m.manager.control.Observe.Usage(ctx, req)
}

func (m managerMetrics) HasLeader() bool { return m.manager.control.Manager.HasLeader() }

func (m managerMetrics) LastBackup() time.Time { return m.manager.control.Settings.LastBackup() }
