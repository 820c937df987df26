package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/node/departure"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// serveMembership adds the procedures by which a node enters and leaves a cluster.
func (d *daemon) serveMembership() {
	p := d.process
	rpc.Serve(d.mux, api.CallInit, transition(p, p.initCluster))
	rpc.Serve(d.mux, api.CallJoin, transition(p, p.joinCluster))
	rpc.Serve(d.mux, api.CallUnlock, transition(p, p.unlock))
	rpc.ServeStream(d.mux, api.CallLeave, func(ctx context.Context, req *api.LeaveRequest, tell func(*api.LeaveProgress) error) error {
		leave := p.enter()
		err := p.change(func() error { return p.leaveCluster(ctx, req, tell) })
		leave()
		if err != nil {
			return err
		}
		return tell(&api.LeaveProgress{Line: "This node has left the cluster.", Left: true})
	})
	d.serveRecovery()
}

// transition returns the handler of a procedure that changes the state of a process.
func transition[Req, Res any](p *process, answer func(context.Context, *Req) (*Res, error)) func(context.Context, *Req) (*Res, error) {
	return func(ctx context.Context, req *Req) (res *Res, err error) {
		defer p.enter()()
		err = p.change(func() error {
			res, err = answer(ctx, req)
			return err
		})
		return res, err
	}
}

const enrollTime = 15 * time.Second

var errMember = api.Errorf(api.CodeConflict, "this node is in a cluster already")

func (p *process) initCluster(ctx context.Context, _ *api.InitRequest) (*api.InitResponse, error) {
	if p.isMember() {
		return nil, errMember
	}
	random := entropy{p.world, "cluster"}
	cluster := &api.Cluster{
		ID: api.NewID(random), Pool: api.DefaultPool, GossipKey: api.NewGossipKey(random), GossipKeySince: p.now(),
		LeaseTimeout: api.DefaultLease, CertificateLife: pki.DefaultLife,
		WorkerToken: api.NewID(random), ManagerToken: api.NewID(random), VolumesRecorded: true, FounderFormat: api.FounderFormatFor06,
	}
	authority, err := pki.NewAuthority(random, cluster.ID, p.now())
	must(err)
	cluster.Authority, err = authority.Store()
	must(err)
	draft := func() {
		p.lead(cluster)
		p.newGroup(0)
	}
	err = p.enroll(draft, func(d *daemon) (err error) {
		g, first := d.manager, d.describe(true)
		first.JoinedAt = d.now()
		d.outside(func() {
			if _, _, err = g.raft.WaitLeader(ctx); err == nil {
				_, err = g.Replica.Commit(ctx, []api.Change{{Cluster: cluster}, {Node: first}})
			}
		})
		return err
	})
	return &api.InitResponse{NodeID: p.identity.Node, Pool: cluster.Pool}, err
}

// lead gives the machine the identity of a cluster's only manager.
func (m *machine) lead(cluster *api.Cluster) {
	authority, err := pki.LoadAuthority(*cluster.Issuer())
	must(err)
	self := pki.Identity{Cluster: cluster.ID, Role: api.RoleManager, Node: m.identity.Node}
	issued, err := authority.Issue(entropy{m.world, "certificate"}, m.certificateRequest(), self, cluster.CertificateLife, m.now())
	must(err)
	m.certify(&api.Certificate{Node: issued, Chain: cluster.Chain(), Roots: cluster.Roots()})
	m.identity.gossipKeys, m.identity.managers, m.identity.election = cluster.GossipRing(), []string{m.apiAddr()}, cluster.ElectionTimeout
}

func (p *process) joinCluster(ctx context.Context, req *api.JoinRequest) (*api.JoinResponse, error) {
	d, id := p.daemon, &p.identity
	if p.isMember() {
		return nil, errMember
	}
	token, err := pki.ParseToken(req.Token)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, enrollTime)
	defer cancel()
	anonymous := d.transportTo(token.Addr, "").(*transport)
	anonymous.caller = func() rpc.Caller { return rpc.Caller{} }
	admitted, err := call(ctx, d.world, rpc.NewClientOver(anonymous), api.CallAdmit,
		&api.AdmitRequest{Secret: token.Secret, Node: *d.describe(false), Request: d.certificateRequest(), AnyVXLANPort: api.For06})
	if errors.As(err, new(*api.Error)) {
		return nil, err
	}
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "join through %s: %v", token.Addr, err)
	}
	if d.dead() {
		return nil, errDead
	}
	draft := func() {
		d.certify(&admitted.Certificate)
		id.gossipKeys = append([][]byte{admitted.GossipKey}, admitted.OtherGossipKeys...)
		id.managers, id.election = admitted.Managers, admitted.ElectionTimeout
		if id.Role == api.RoleManager {
			id.raft, id.awaitsVote = &raftDisk{group: d.groupOf(admitted.Epoch)}, true
		}
	}
	err = p.enroll(draft, func(d *daemon) error {
		p.kept = nil // a manager is on the disk before it gets a vote
		if id.Role == api.RoleManager && !d.joinGroup(ctx, d.manager, token.Addr) {
			return api.Errorf(api.CodeUnavailable, "this node was admitted, but may not be among the managers yet; it keeps trying")
		}
		return nil
	})
	return &api.JoinResponse{NodeID: id.Node, Role: id.Role}, err
}

func (p *process) unlock(_ context.Context, req *api.UnlockRequest) (*api.Empty, error) {
	if !p.locked {
		return nil, api.Errorf(api.CodeConflict, "this node is not locked")
	}
	if key, err := seal.ParseUnlockKey(req.Key); err != nil || !bytes.Equal(key, p.identity.unlockKey) {
		return nil, api.Errorf(api.CodeDenied, "this is not the unlock key of this manager")
	}
	p.locked = false
	p.resume()
	return &api.Empty{}, nil
}

// leaveCluster lets the cluster forget the node, removes its containers, and gives it a new identity.
func (p *process) leaveCluster(ctx context.Context, req *api.LeaveRequest, tell func(*api.LeaveProgress) error) (err error) {
	if d := p.daemon; d.agent != nil {
		leaving := d.departure()
		p.outside(func() { err = leaving.Depart(ctx, req, tell) })
	} else if !req.Force || !p.isMember() {
		err = p.unavailable()
	}
	if err != nil {
		return err
	}
	if !p.killed() {
		p.daemon.settleAddresses(func(k *addresses.Keeper, ctx context.Context) { k.HandOver(ctx, "is leaving the cluster") })
	}
	if p.killed() {
		return errDead
	}
	p.stopMember()
	p.halfLeft, p.locked = true, false
	if err := p.daemon.purge(); err != nil {
		return fmt.Errorf("this node has left the cluster, but still has parts of it (repeat with `orch leave --force`): %w", err)
	}
	p.halfLeft, p.kernel = false, newKernel(p.machine)
	p.forgetCluster()
	return nil
}

func (d *daemon) departure() departure.Node {
	return departure.Node{
		ID: d.identity.Node, View: d.agent.View, StopTask: engineClient{d}.StopTask, Log: d.log,
		Manager: func() *rpc.Client { return d.peers.Manager(d.directory.Addr()) },
		Manages: func() bool {
			defer d.enter()()
			return d.manager != nil
		},
	}
}

// purge removes the node's containers, and ends the processes of its mirrors.
func (d *daemon) purge() error {
	ctx, cancel := context.WithTimeout(d.ctx, time.Minute)
	defer cancel()
	e, node := d.engine, d.identity.Node
	err := d.ask(ctx, "purge", slow, func() error {
		e.removeContainersOf(node)
		return nil
	})
	keeper := d.newMirrorKeeper()
	d.outside(func() { err = errors.Join(err, keeper.Release(ctx)) })
	if d.dead() {
		return errDead
	}
	return err
}

func (e *engine) removeContainersOf(node api.NodeID) {
	for _, c := range api.Sorted(e.containers) {
		if c.task.NodeID == node {
			c.exit(exitKilled)
			delete(e.containers, c.task.ID)
		}
	}
}
