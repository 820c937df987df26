package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// unenrolled returns the node's identity for a new membership, with the address to advertise. It
// fails if the node is already in a cluster.
func (n *node) unenrolled(advertise string) (id identity.Identity, err error) {
	if s, is := n.current().(inactive); is {
		return id, s.unavailable()
	}
	if id = n.id.Get(); id.Member() {
		return id, api.Errorf(api.CodeConflict, "this node is in a cluster already (%s): `orch leave` takes it out", id.ClusterID)
	}
	id.HasOldFiles, id.Attempt = false, nil // otherwise the next start would remove the new cluster's files
	id.Addr, err = advertised(cmp.Or(advertise, n.AdvertiseAddr))
	id.Hardware = hardwareAt(id.Addr)
	return id, err
}

// Init creates a cluster with this node as its first manager.
func (n *node) Init(ctx context.Context, req *api.InitRequest) (*api.InitResponse, error) {
	n.changing.Lock()
	defer n.changing.Unlock()
	id, err := n.unenrolled(req.AdvertiseAddr)
	if err != nil {
		return nil, err
	}
	swarm := n.avoidSwarm(ctx, &id)
	pool, why := req.Pool, ""
	if pool == "" {
		if pool, why, err = n.choosePool(ctx); err != nil {
			return nil, err
		}
	}
	cluster := &api.Cluster{
		ID: api.NewID(rand.Reader), Pool: pool, GossipKey: api.NewGossipKey(rand.Reader), GossipKeySince: time.Now(),
		LeaseTimeout: n.Lease, CertificateLife: n.CertificateLife,
		WorkerToken: api.NewID(rand.Reader), ManagerToken: api.NewID(rand.Reader), Return: req.Return,
		VXLANPort: ownPort(chooseVXLANPort(req.VXLANPort, swarm)), VolumesRecorded: true, FounderFormat: api.FounderFormatFor06,
	}
	if err := cmp.Or(api.ValidateHostname(n.Hostname), cluster.ValidateSettings(), checkBeside(swarm, cluster)); err != nil {
		return nil, err
	}
	var unlock string
	if req.Autolock {
		key := seal.NewUnlockKey(rand.Reader)
		cluster.UnlockKey, unlock = key, key.Text()
	}
	if cluster.Authority, err = newAuthority(cluster.ID, req.Authority); err != nil {
		return nil, err
	}
	if err := n.lead(ctx, &id, cluster, &req.CACredentials); err != nil {
		return nil, err
	}
	res := &api.InitResponse{NodeID: id.Node, UnlockKey: unlock, Pool: pool, WhyPool: why, BesideSwarm: n.portsBeside(swarm, id.Self)}
	err = n.enroll(id, func(m *member) error {
		g := m.manager.Load()
		if err := g.bootstrap(ctx, cluster); err != nil {
			return err
		}
		tokens, err := g.control.Members.JoinTokens(ctx, &api.Empty{})
		if err != nil {
			return err
		}
		res.Tokens, res.Blocked, res.InPool = *tokens, m.testFirewall(ctx), m.inPool()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

// ownPort returns the VXLAN port in its stored form: 0 for the default.
func ownPort(port uint16) uint16 {
	if port == api.OverlayPort {
		return 0
	}
	return port
}

// lead makes id the identity of a cluster's only manager.
func (n *node) lead(ctx context.Context, id *identity.Identity, cluster *api.Cluster, shown *api.CACredentials) error {
	ring := cluster.GossipRing()
	id.ClusterID, id.Pool, id.VXLANPort, id.Role = cluster.ID, cluster.Pool, cluster.VXLANPort, api.RoleManager
	id.GossipKey, id.OtherGossipKeys = ring[0], ring[1:]
	id.Managers, id.ElectionTimeout = []string{n.apiAddr(id.Self)}, cluster.ElectionTimeout
	return certifyFirst(ctx, id, cluster, shown)
}

// Join makes this node a member of the token's cluster.
func (n *node) Join(ctx context.Context, req *api.JoinRequest) (*api.JoinResponse, error) {
	if err := dataplane.CheckKernel(); err != nil { // after the admission, the cluster would keep a node that never starts
		return nil, err
	}
	n.changing.Lock()
	defer n.changing.Unlock()
	id, err := n.unenrolled(n.joinAddr(ctx, req))
	if err != nil {
		return nil, err
	}
	token, err := pki.ParseToken(req.Token)
	if err != nil {
		return nil, err
	}
	token.Addr = rpc.WithPort(token.Addr)
	swarm := n.avoidSwarm(ctx, &id)
	if err := n.checkFreePorts(id.Self); err != nil { // enroll checks only after the admission
		return nil, err
	}
	// This deadline ends with the admission. A slow machine would use it up while it loads its eBPF programs.
	admitting, cancel := context.WithTimeout(ctx, enrollTimeout)
	defer cancel()
	manager, err := reach(admitting, token.Addr)
	var admitted *api.AdmitResponse
	if err == nil {
		admitted, err = n.admit(admitting, &id, token, swarm)
	}
	if err != nil {
		return nil, fmt.Errorf("join through %s: %w", token.Addr, err)
	}
	err = accept(&id, admitted)
	if err == nil {
		err = checkAdmitting(ctx, id, admitted, token.Addr)
	}
	if err != nil {
		return nil, withdraw(ctx, id, token.Addr, fmt.Errorf("join through %s: %w", token.Addr, err))
	}
	var blocked []api.Blocked
	var inPool *api.PoolFacts
	err = n.enroll(id, func(m *member) error {
		blocked, inPool = m.testFirewall(ctx, manager...), m.inPool()
		if id.Role != api.RoleManager {
			return nil
		}
		// Save the identity before the manager gets a vote. After a crash without a saved identity,
		// the Raft group would count a voter that never returns.
		if err := n.id.Keep(); err != nil {
			return err
		}
		err := m.manager.Load().joinGroup(ctx, token.Addr)
		if api.CodeOf(err) == api.CodeInvalid { // the leader cannot connect to this node
			return fmt.Errorf("%w; if the other nodes reach this machine at another address than %s, give that with --advertise-addr", err, id.Addr)
		}
		return err
	})
	if errors.As(err, new(unfinished)) { // the node stays a member
		return nil, explainBlocked(err, blocked)
	}
	if err != nil {
		return nil, withdraw(ctx, id, token.Addr, explainBlocked(err, blocked))
	}
	return &api.JoinResponse{NodeID: id.Node, Role: id.Role, Blocked: blocked, InPool: inPool, BesideSwarm: n.portsBeside(swarm, id.Self)}, nil
}

// admit asks the manager that a token names to make this node a member.
// swarm is nil unless the node's engine is in one.
func (n *node) admit(ctx context.Context, id *identity.Identity, token pki.Token, swarm *docker.Swarm) (*api.AdmitResponse, error) {
	request, err := pki.Request(id.Key)
	if err != nil {
		return nil, err
	}
	used, err := netdev.UsedNetworks()
	if err != nil {
		return nil, err
	}
	info := n.machine()
	info.Encryption = &api.Encryption{Lacks: encryption.lacks()}
	req := &api.AdmitRequest{Secret: token.Secret, Node: *n.describe(id, info), Request: request, AnyVXLANPort: api.For06}
	if swarm != nil {
		req.SwarmVXLANPort, used = swarm.VXLANPort, append(used, swarm.Networks...)
	}
	req.Used = used[:min(len(used), api.MaxUsedNetworks)]
	client := rpc.NewJoinClient(token, time.Now)
	defer client.Close()
	admitted, err := rpc.Do(ctx, client, api.CallAdmit, req)
	if errors.As(err, new(*api.Error)) {
		return nil, err
	}
	if err != nil { // about the connection
		return nil, api.Errorf(api.CodeUnavailable, "%v", err)
	}
	return admitted, nil
}

// accept completes id with a manager's answer, and fails if this node cannot use the answer. The certificate is set
// first, because withdraw needs it.
func accept(id *identity.Identity, admitted *api.AdmitResponse) error {
	id.ClusterID, id.Pool, id.VXLANPort = admitted.ClusterID, admitted.Pool, admitted.VXLANPort
	id.GossipKey, id.OtherGossipKeys = admitted.GossipKey, admitted.OtherGossipKeys
	id.Managers, id.ElectionTimeout, id.Epoch = admitted.Managers, admitted.ElectionTimeout, admitted.Epoch
	if err := id.Certify(id.Key, admitted.Certificate); err != nil {
		return err
	}
	return checkBegun(id.Credentials().Certificate.Leaf, time.Now())
}

// withdraw removes an admitted node from the cluster again, because its join has failed with cause. It returns cause. If the
// manager does not remove the node, the error also says how to do that.
func withdraw(ctx context.Context, id identity.Identity, manager string, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), enrollTimeout) // the user may have interrupted the join
	defer cancel()
	if id.Credentials() != nil {
		peers := rpc.NewPool(&rpc.Security{Credentials: id.Credentials, Now: time.Now})
		defer peers.Reset()
		client := func() *rpc.Client { return peers.Manager(manager) }
		if _, err := rpc.DoAtAny(ctx, client, api.CallDepart, &api.DepartRequest{Node: id.Node}); err == nil {
			return cause
		}
	}
	return fmt.Errorf("%w; the cluster may still list this node: join again, or run `orch node rm %s` on a manager", cause, id.Node)
}

// joinAddr returns the address to advertise after a join. Unless the user has chosen one, it is the source address of the route
// to the token's manager, because the default route may lead through a card that no node reaches. joinAddr returns "" if that
// route has no address for other nodes, as with a tunnel through loopback.
func (n *node) joinAddr(ctx context.Context, req *api.JoinRequest) string {
	if chosen := cmp.Or(req.AdvertiseAddr, n.AdvertiseAddr); chosen != "" {
		return chosen
	}
	token, err := pki.ParseToken(req.Token)
	if err != nil {
		return "" // Join reports the error
	}
	conn, err := (&net.Dialer{Timeout: enrollTimeout}).DialContext(ctx, "udp4", rpc.WithPort(token.Addr)) // sends no packet
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	source, err := netip.ParseAddrPort(conn.LocalAddr().String())
	if err != nil {
		return ""
	}
	if _, err := netdev.UplinkOf(source.Addr()); err != nil {
		return ""
	}
	return source.Addr().String()
}

// advertised parses the address for other nodes, which must be on an interface of this one. The default
// is the address of the default route.
func advertised(text string) (netip.Addr, error) {
	if text == "" {
		return netdev.DefaultAddr()
	}
	addr, err := netip.ParseAddr(text)
	if err != nil || !addr.Is4() {
		return addr, api.Errorf(api.CodeInvalid, "advertise address %q: give an IPv4 address of this node", text)
	}
	if _, err := netdev.UplinkOf(addr); err != nil {
		return addr, api.Errorf(api.CodeInvalid, "advertise address %s: %v", addr, err)
	}
	return addr, nil
}
