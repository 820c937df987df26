package model

import (
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/node/recovery"
)

// process is one run of `orch daemon`, with the states of pkg/node/states.go. It gets a new daemon whenever it stops
// being a member.
type process struct {
	*machine
	life context.Context //nolint:containedctx // until it is killed
	kill context.CancelFunc

	changing bool // a transition is in progress
	changed  wait.Signal
	kept     *identity // on the disk, while machine.identity is a draft
	locked   bool
	halfLeft bool // `orch leave` could not remove the containers
	restored api.RestoredCluster
}

// startDaemon starts a daemon, unless one runs or the power is off.
func (m *machine) startDaemon() {
	if m.daemon != nil || !m.powered {
		return
	}
	p := &process{machine: m}
	p.life, p.kill = context.WithCancel(m.ctx)
	p.newDaemon()
	switch {
	case !m.isMember() || m.identity.leftBehindBy != "":
	case m.identity.unlockKey != nil:
		p.locked = true
	default:
		m.spawn(func() { _ = p.change(func() error { p.resume(); return nil }) })
	}
	m.rewire()
}

// killDaemon ends the daemon at once, if there is one.
func (m *machine) killDaemon() {
	d := m.daemon
	if d == nil {
		return
	}
	m.daemon = nil
	d.process.kill()
	d.die()
	if d.process.kept != nil {
		m.identity = *d.process.kept
	}
	m.rewire()
}

func (p *process) killed() bool { return p.life.Err() != nil }

// change makes a transition, after those in progress.
func (p *process) change(transition func() error) error {
	p.await(p.life, &p.changed, func() bool { return !p.changing })
	if p.killed() {
		return errDead
	}
	p.changing = true
	defer func() {
		p.changing = false
		p.changed.Wake()
	}()
	return transition()
}

// unavailable is the answer to a call that only a member can serve.
func (p *process) unavailable() error {
	switch {
	case !p.isMember():
		return api.Errorf(api.CodeUnavailable, "this node is not in a cluster")
	case p.identity.leftBehindBy != "":
		return api.Errorf(api.CodeDenied, "the cluster was recovered without this manager, at %s", p.identity.leftBehindBy)
	case p.halfLeft:
		return api.Errorf(api.CodeDenied, "this node has left its cluster, but still has parts of it")
	case p.locked:
		return api.Errorf(api.CodeUnavailable, "this manager is locked")
	}
	return api.Errorf(api.CodeUnavailable, "this node is starting its part of the cluster")
}

// resume starts a member from the disk. A manager first asks whether it was left behind.
func (p *process) resume() {
	d := p.daemon
	if p.identity.Role == api.RoleManager {
		d.askForLater(p.identity.managers)
	}
	if !d.dead() && p.isMember() {
		d.openMember()
		d.startAgent()
	}
}

// askForLater ends the membership of a manager if one of the others is in a later epoch.
func (d *daemon) askForLater(managers []string) {
	ctx, cancel := context.WithTimeout(d.ctx, time.Second)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(managers), func(addr string) bool { return addr == d.apiAddr() })
	own, later := d.identity.raft.group.epoch, ""
	d.outside(func() { later, _ = recovery.FindLater(own, recovery.AskAt(ctx, d.peers, others...)) })
	if later != "" && !d.dead() {
		d.happened("%s was left behind", d.name)
		d.identity.leftBehindBy = later
		d.process.stopMember()
	}
}

// stopMember stops what runs for the cluster. The local socket still answers.
func (p *process) stopMember() {
	p.daemon.die()
	p.newDaemon()
	p.rewire()
}

// enroll makes the node a member with the identity that draft sets. join completes the membership. After an error the
// node is in no cluster, unless join has kept the identity.
func (p *process) enroll(draft func(), join func(*daemon) error) error {
	d := p.daemon
	p.kept = new(p.identity)
	draft()
	d.openMember()
	err := join(d)
	switch {
	case d.dead():
		return errDead
	case err != nil && p.kept != nil:
		p.stopMember()
		p.identity = *p.kept
	default:
		d.startAgent()
	}
	p.kept = nil
	return err
}
