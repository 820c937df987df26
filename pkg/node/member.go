package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/agent/fence"
	"github.com/orch-dev/orch/pkg/agent/membership"
	"github.com/orch-dev/orch/pkg/agent/usage"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/dockerapi"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/net/netrules"
	"github.com/orch-dev/orch/pkg/net/outliers"
	"github.com/orch-dev/orch/pkg/node/expiry"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// member is the state of a node in a cluster, and all that runs in it.
type member struct {
	base
	*parts
	self  identity.Self
	api   http.Handler                    // answers other nodes
	expel func(addr string, epoch uint64) // reports that the cluster was recovered without this manager
	// yieldTo reports that another machine runs as this node.
	yieldTo func(original netip.Addr)

	engine     *docker.Engine
	former     *formerTasks
	fence      *fence.Fence
	traffic    trafficParts
	network    *nodeNetwork
	gossip     *gossip
	managers   *agent.Directory
	agent      *agent.Agent
	portKeeper *portKeeper
	expiry     *expiry.Node
	meter      *usage.Meter
	tracking   *netdev.TrackingWatch
	manager    atomic.Pointer[manager] // nil on a worker
	ending     sync.Once

	features  feature.List
	mux       *rpc.Mux
	addresses *addresses.Keeper
	mirrors   *mirrors.Keeper
	shutdown  *reboots.Machine
	docker    *dockerapi.Server
	outliers  *outliers.Watch

	metricsAt atomic.Pointer[string] // api.NodeInfo.MetricsAddr; nil during the start
}

func (n *node) newMember() *member {
	self := n.id.Get().Self
	m := &member{
		base: n.base, parts: n.sub(), self: self, network: &nodeNetwork{base: n.base, self: self}, api: n,
		expel: func(addr string, epoch uint64) {
			n.run("expel", func(context.Context) error { return n.expel(addr, epoch) })
		},
	}
	m.yieldTo = func(original netip.Addr) {
		n.run("yield", func(context.Context) error {
			n.changing.Lock()
			defer n.changing.Unlock()
			return n.yield(m, original)
		})
	}
	m.expiry = m.newExpiry()
	return m
}

// start starts all parts except the agent. If the node returns to its cluster, it starts
// the agent too. For a new node the caller does that with startAgent, when the identity is
// on disk. After an error the caller stops the member.
func (m *member) start(returning bool) error {
	id := m.id.Get()
	home := ""
	if id.Role == api.RoleManager && !id.AwaitsVote {
		home = m.apiAddr(m.self)
	}
	if home == "" && len(id.Managers) == 0 {
		return errors.New("no address of a manager is known")
	}
	m.managers = agent.NewDirectory(m.self.Node, m.peers, home, id.Managers, func(addrs []string) {
		if err := m.id.Update(func(id *identity.Identity) { id.Managers = addrs }); err != nil {
			m.log.Error("cannot write the managers' addresses", "err", err)
		}
	})
	if returning { // the kernel may take long to load the data plane
		ctx, started := context.WithCancel(m.ctx)
		defer started()
		m.run("signs of life", func(context.Context) error { return m.managers.Announce(ctx) })
	}
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"the container engine", m.openEngine},
		{"the network", func() error { return m.network.open(m.ctx) }},
		{"the parts beside the network", m.openTrafficParts},
		{"gossip", m.openGossip},
		{"the agent", m.openAgent},
		{"the meter", m.openMeter},
		{"the watch of connection tracking", m.watchTracking},
		{"the features", m.openFeatures},
		{"the manager", m.openManager},
		{"the API", m.serveAPI},
		{"metrics", m.serveMetrics},
	} {
		if err := step.do(); err != nil {
			return fmt.Errorf("start %s: %w", step.name, err)
		}
	}
	if returning {
		m.startAgent()
		m.run("firewall", func(ctx context.Context) error { m.testFirewall(ctx); return nil })
	}
	return nil
}

// startAgent starts the agent and the parts that depend on it.
func (m *member) startAgent() {
	m.run("tasks of a former node", m.former.run)
	m.run("agent", func(ctx context.Context) error {
		defer m.portKeeper.release()
		return m.agent.Run(ctx)
	})
	m.run("dns", m.network.names.Run)
	m.run("role and certificate", m.followCluster)
	if g := m.manager.Load(); g != nil {
		g.work()
	}
}

// stop stops all parts. The eBPF programs and the containers keep running. Concurrent calls all
// wait for the end.
func (m *member) stop() {
	m.ending.Do(func() {
		m.parts.stop()
		if g := m.manager.Swap(nil); g != nil {
			g.parts.stop()
		}
		if m.network.Dataplane != nil {
			_ = m.network.Close()
		}
		if m.traffic.Closer != nil {
			_ = m.traffic.Close()
		}
		if m.engine != nil {
			_ = m.engine.Close()
		}
	})
}

// engineConfig identifies the containers of this node.
func (b *base) engineConfig(self identity.Self) docker.Config {
	cfg := docker.Config{
		Host: b.DockerHost, ClusterID: self.ClusterID, Node: self.Node, RunDir: b.RunDir, ResolvConf: b.ResolvConf, Lab: b.Lab,
		ImageDir: b.imageDir(), OutputDir: filepath.Join(b.StateDir, "output"), VolumeDir: filepath.Join(b.StateDir, "anonymous-volumes"),
	}
	if b.Lab != "" {
		cfg.LabNode = b.Hostname
	}
	return cfg
}

func (m *member) openEngine() (err error) {
	cfg := m.engineConfig(m.self)
	cfg.View, cfg.PauseGuard = m.view, pauseGuard
	if m.engine, err = docker.New(cfg); err != nil {
		return err
	}
	m.former = &formerTasks{engine: m.engine, log: m.log}
	if m.fence, err = fence.New(fenceDir(m.RunDir), m.startGuard); err != nil {
		return err
	}
	return m.engine.Images.SweepImages(time.Now())
}

// sweepInterval is the interval at which the node removes partial images and old logs.
const sweepInterval = time.Hour

func (m *member) sweep(ctx context.Context) error {
	var adopting sync.WaitGroup
	defer adopting.Wait()
	adopting.Go(func() { m.engine.AdoptLogs(ctx) })
	for wait.Sleep(ctx, sweepInterval) {
		if err := m.engine.Images.SweepIncoming(time.Now()); err != nil {
			m.log.Warn("cannot remove partial images", "err", err)
		}
		m.engine.PruneLogs()
	}
	return nil
}

// keepImages waits for the engine, and protects the images that an older version has added against the next build.
func (m *member) keepImages(ctx context.Context) error {
	if !wait.Poll(ctx, retryDelay, func() bool { return m.engine.Ping(ctx) == nil }) {
		return nil
	}
	if err := m.engine.Images.KeepClaimed(ctx); err != nil && ctx.Err() == nil {
		m.log.Warn("the next build may delete an image that a rollback needs", "err", err)
	}
	return nil
}

func (m *member) openGossip() error {
	id := m.id.Get()
	members, err := membership.New(membership.Config{
		ID: m.self.Node, BindAddr: m.self.Addr.String(), Port: int(m.ports(m.self).Gossip),
		Keys: id.GossipRing(), Log: m.log.With("part", "gossip"),
	})
	if err != nil {
		return err
	}
	m.gossip = newGossip(m.base, m.self.Node, members, m.view, func() { m.agent.Changed() })
	m.managers.UseGossip(members.Managers)
	return nil
}

// openAgent creates the agent, and starts the parts that call it.
func (m *member) openAgent() error {
	managers := addressedReports{m.managers, netip.AddrPortFrom(m.self.Addr, m.ports(m.self).API), m.yieldTo}
	m.mirrors = m.newMirrorKeeper()
	m.portKeeper = &portKeeper{
		publisher: m.network, listeners: netdev.Listeners, log: m.log.With("part", "ports"),
		view:  func() *api.Snapshot { return m.agent.View() },
		local: func() []netip.Prefix { return m.agent.Local() },
	}
	m.agent = agent.New(agent.Config{
		Node: m.self.Node, Addr: netip.AddrPortFrom(m.self.Addr, m.ports(m.self).API), Runtime: mirroredEngine{m.engine, m.mirrors, m.former}, Links: m.network.links,
		Dataplane: m.portKeeper, Tunnels: tunnels{m.network.tunnels}, Ports: m.sysctls, Names: m.network.names, Follower: m.traffic.follower, Gossip: m.gossip,
		Managers: managers, Fence: m.fence, Copies: m.managers, Search: m.network.resolv.Search,
		Info: m.info, Now: time.Now, Log: m.log.With("part", "agent"), MayBeShared: volumes.MayBeShared, ShutsDown: reboot.ShutsDown,
		Probe: m.probeKernel,
	})
	m.network.calls = &netrules.Ledger{Take: m.network.TakeCalls, View: m.agent.View, Now: time.Now, Log: m.log}
	m.standing.member.Store(m)
	m.run("refused connections", m.closeRefused)
	m.run("sweep", m.sweep)
	m.run("images of older versions", m.keepImages)
	m.run("network", m.network.keep)
	m.readLocalAddrs()
	m.run("local addresses", func(ctx context.Context) error { return netdev.WatchLocal(ctx, m.readLocalAddrs) })
	m.run("MTU", func(ctx context.Context) error {
		return netdev.WatchMTU(ctx, m.network.uplink.Name, m.followMTU)
	})
	m.run("flows", func(ctx context.Context) error { return m.network.Run(ctx, m.log.With("part", "flows")) })
	m.run("abandoned connections", m.resetAbandoned)
	if err := m.announceEmptied(); err != nil {
		return err
	}
	m.run("gossip", func(ctx context.Context) error { return m.gossip.members.Run(ctx, m.gossipPeers) })
	m.run("gossip hints", m.gossip.run)
	m.run("managers alive", func(ctx context.Context) error { return m.managers.FollowGossip(ctx, m.gossip.members.Changed) })
	return nil
}

// followMTU fits the data plane and the tunnels to a new MTU of the uplink.
func (m *member) followMTU(mtu int) {
	m.network.LimitMTU(mtu)
	m.agent.ApplyAgain()
}

// gossipPeers returns the gossip addresses of all known nodes but this one.
func (m *member) gossipPeers() []string {
	var peers []string
	view := m.view()
	if g := m.manager.Load(); g != nil && len(g.replica.Snapshot().Nodes) > 0 { // also known without a leader
		view = g.replica.Snapshot()
	}
	if view != nil {
		for id, n := range view.Nodes {
			if id != m.self.Node {
				peers = append(peers, gossipAddr(n))
			}
		}
	}
	if len(peers) == 0 { // before the first contact with a manager
		for _, addr := range m.id.Get().Managers {
			if host, port, err := net.SplitHostPort(addr); err == nil && host != m.self.Addr.String() {
				peers = append(peers, net.JoinHostPort(host, fmt.Sprint(m.gossipPortOf(port))))
			}
		}
	}
	return peers
}

// managerNames lists the managers for people.
func (m *member) managerNames() string {
	var names []string
	if view := m.view(); view != nil {
		for _, n := range view.Managers() {
			names = append(names, fmt.Sprintf("%s, %s", n.Hostname, n.Addr))
		}
	}
	if len(names) == 0 {
		return m.managers.Addr()
	}
	slices.Sort(names)
	return strings.Join(names, "; ")
}

func (b *base) apiAddr(self identity.Self) string {
	return netip.AddrPortFrom(self.Addr, b.ports(self).API).String()
}

// serveAPI answers other nodes. Raft shares the port.
func (m *member) serveAPI() error {
	l, err := net.Listen("tcp", m.apiAddr(m.self))
	if err != nil {
		return err
	}
	server := m.newServer(m.api, m.log.With("part", "api"))
	server.SetMirrorServer(m.mirrors)
	m.run("api", func(ctx context.Context) error {
		return server.ServePeers(ctx, l, func(conn net.Conn) {
			if g := m.manager.Load(); g != nil {
				g.streams.Deliver(conn)
			} else {
				_ = conn.Close()
			}
		})
	})
	return nil
}
