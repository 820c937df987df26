package node

import (
	"context"
	"net"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/dockerapi"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/addresses/addressapi"
	"github.com/orch-dev/orch/pkg/net/addresses/addresshooks"
	encryptionfeature "github.com/orch-dev/orch/pkg/net/encryption"
	"github.com/orch-dev/orch/pkg/net/netrules"
	"github.com/orch-dev/orch/pkg/net/outliers"
	"github.com/orch-dev/orch/pkg/operate/notify"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/operate/risks"
	"github.com/orch-dev/orch/pkg/operate/webui"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/stacks/builder"
	"github.com/orch-dev/orch/pkg/stacks/deployers"
	"github.com/orch-dev/orch/pkg/stacks/errorrate"
	"github.com/orch-dev/orch/pkg/stacks/imagegc"
	"github.com/orch-dev/orch/pkg/stacks/jobs"
	"github.com/orch-dev/orch/pkg/stacks/releases"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// listFeatures returns all features of orch, each with what it needs from this node. A new one is added here.
func (m *member) listFeatures() feature.List {
	forecaster := &risks.Forecaster{Config: risks.Config{
		Addresses: m.addresses.Entries, OfferMirrors: mirrors.Offer, FailingBackups: backups.FailingOnMirrors, Targets: notify.HasTargets,
		Stores: backups.Locator{Lookup: net.DefaultResolver.LookupNetIP, ServesHost: frontdoor.ServesHost}.Stores,
	}}
	return feature.List{
		deployers.New(),
		volumes.New(volumes.Config{
			Engine: m.engine, View: m.view, VolumePath: m.engine.VolumePath, Imports: m.engine,
			Changed: m.agent.Changed, MirrorIsMounted: m.mirrors.IsMounted, Log: m.log,
		}),
		mirrors.New(m.mirrors),
		mirrors.NewImages(imagegc.Deliver),
		mirrors.NewGuards(m.mirrors, m.engine.GuardVolumes),
		backups.New(backups.Config{
			Hostname: m.Hostname, Engine: m.engine, Peers: m.peers, View: m.view, Log: m.log.With("part", "backups"),
			RunDir: m.resticDir(), CacheDir: filepath.Join(m.StateDir, "restic-cache"), CopyDir: filepath.Join(m.StateDir, "backup-copies"),
			MirrorIsMounted: m.mirrors.IsMounted, AwaitMirror: m.mirrors.AwaitMount,
		}),
		frontdoor.New(frontdoor.Config{ResolvConf: m.ResolvConf, Stats: m.traffic.stats}),
		netrules.New(netrules.Config{Ledger: m.network.calls, Capture: access{m.engine, m.view}.Capture}),
		encryptionfeature.New(),
		jobs.New(),
		errorrate.New(errorrate.Config{Responses: m.traffic.responses, Connections: m.network.Connections}),
		outliers.New(m.outliers.Report, m.outliers.Run),
		addresses.New(m.addresses),
		addresshooks.New(addresshooks.Config{Addresses: addresses.List, Holders: m.addresses.Holders, Alive: m.alive}),
		addressapi.New(addressapi.Config{View: m.agent.Serving, Addresses: addresses.List, Log: m.log.With("part", "addresses")}),
		notify.New(notify.Config{
			Hostname: m.Hostname, Local: m.localClient(), QuorumFile: filepath.Join(m.historyDir(), "quorum-notified.json"),
		}),
		imagegc.New(imagegc.Config{
			MaxAge: m.ImageMaxAge, Engine: m.engine, ImagesOf: m.managers.Images,
			Store:    func() imagegc.Store { return m.engine.Images },
			Disk:     m.imageDisk,
			Releases: releases.List,
		}),
		builder.New(builder.Config{DialEngine: func(ctx context.Context) (net.Conn, error) { return m.engine.Images.DialEngine(ctx) }}),
		webui.New(webui.Config{Hostname: m.Hostname, Socket: filepath.Join(m.RunDir, SocketName), Refused: m.trail.Refuse}),
		dockerapi.New(m.docker),
		risks.New(forecaster),
		reboots.New(m.shutdown, forecaster.Input),
		releases.New(), // last: it records the result of the other checks
	}
}

// openFeatures starts the features' parts that every node has.
func (m *member) openFeatures() error {
	m.addresses, m.docker, m.outliers = m.newAddressKeeper(), m.newDockerServer(), m.newOutlierWatch()
	m.shutdown = m.newShutdown()
	m.features = m.listFeatures()
	m.handle()
	for _, f := range m.features {
		if f.RunNode != nil {
			m.run(f.Name, f.RunNode)
		}
	}
	return nil
}

// runFeatures starts the features' loops on a manager.
func (g *manager) runFeatures() {
	m := g.control.Manager
	for _, f := range m.Features {
		if f.RunManager != nil {
			g.run(f.Name, func(ctx context.Context) error { return f.RunManager(ctx, m) })
		}
		if f.RunLeader != nil {
			g.run(f.Name, func(ctx context.Context) error {
				return g.replica.WhileLeading(ctx, g.tracker, func(term context.Context) { f.RunLeader(term, m) })
			})
		}
	}
}

// localClient returns a new client of the daemon's own socket.
func (c *Config) localClient() *rpc.Client {
	return rpc.NewLocalClient(filepath.Join(c.RunDir, SocketName))
}

// resticDir has the credentials of stores while restic runs.
func (c *Config) resticDir() string { return filepath.Join(c.RunDir, "restic") }
