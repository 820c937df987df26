package model

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	volumeplan "github.com/orch-dev/orch/pkg/plan/volume"
)

// recoveryOperations destroy machines, and do what the manual advises then.
var recoveryOperations = []operation{
	{name: "lose a machine", weight: 1, calls: []string{api.CallRemoveNode.Path, api.CallJoin.Path}, run: calamity(loseMachine)},
	{name: "wipe a machine", weight: 1, calls: []string{api.CallRemoveNode.Path, api.CallJoin.Path}, run: calamity(wipeMachine)},
	{name: "leave by force", weight: 1, calls: []string{api.CallLeave.Path}, run: calamity(leaveByForce)},
	{name: "lose the quorum", weight: 1, calls: []string{api.CallRecover.Path}, run: calamity(loseQuorum)},
	{name: "cluster backup", weight: 1, early: true, calls: []string{api.CallBackupKey.Path}, run: backUpCluster},
	{name: "cluster restore", weight: 2, calls: []string{api.CallRestore.Path}, run: calamity(restoreCluster)},
}

// calamity returns an operation that runs while no other one changes roles or members. So it knows what it destroys.
func calamity(run func(*step)) func(*step) {
	return func(s *step) {
		if s.within(20*time.Second, func() bool { return !s.members.calamity && s.members.ordinary == 0 }) {
			s.members.calamity = true
			run(s)
			s.members.calamity = false
		}
	}
}

// voters returns the machines that vote in the cluster's Raft group.
func (w *world) voters() []*machine {
	return w.machinesWhere(func(m *machine) bool {
		n := w.nodeOf(m)
		return !m.lost && w.group.stats().Votes(m.identity.Node) && n != nil && n.Role == api.RoleManager
	})
}

// dispensable chooses a machine without which a manager is left; nil if the choice is not such a one.
func (s *step) dispensable() *machine {
	m := s.victim()
	if !slices.ContainsFunc(s.voters(), func(other *machine) bool { return other != m }) {
		return nil
	}
	return m
}

// lose switches a machine off until a step finds it again.
func (m *machine) lose() {
	m.lost = true
	m.powerOff()
}

func (m *machine) find() {
	m.lost = false
	m.powerOn()
}

func loseMachine(s *step) {
	m := s.dispensable()
	if m == nil {
		return
	}
	s.say("# %v burns down", m)
	id := m.identity.Node
	m.lose()
	m.destroyDisk()
	m.endCommands()
	s.sleep(s.ctx, s.awhile())
	if other := pick(s, s.voters()); other != nil && s.chance(40) { // the leader has to refuse if it needs that one
		s.demote(other)
	}
	s.regainQuorum()
	s.sleep(s.ctx, pingTime)
	s.machines = slices.DeleteFunc(slices.Clone(s.machines), func(other *machine) bool { return other == m })
	if n := s.state.Nodes[id]; n != nil {
		s.removeNode(n, s.anyFate())
	}
	s.join(s.addMachine(), s.anyRole())
}

func wipeMachine(s *step) {
	m := s.dispensable()
	if m == nil {
		return
	}
	m.lose()
	s.wipe(m)
	s.sleep(s.ctx, s.awhile())
	m.find()
	s.regainQuorum()
	s.readmit(m, s.anyRole())
}

// wipe deletes the state directory of a machine without power, or its whole disk.
func (s *step) wipe(m *machine) {
	if s.chance(50) {
		s.say("# %v is switched off, and loses its state directory", m)
		m.wipeState()
	} else {
		s.say("# %v is switched off, and loses its disk", m)
		m.destroyDisk()
	}
}

func leaveByForce(s *step) {
	m := s.dispensable()
	if m == nil {
		return
	}
	id := m.identity.Node
	s.promised(func() bool { return m.identity.Node != id && len(m.engine.containers) == 0 }, on(m), "leave --yes --force %s", s.anyFate())
	s.sleep(s.ctx, s.awhile())
	s.regainQuorum()
	s.readmit(m, s.anyRole())
}

// loseQuorum leaves one manager, which may have been cut off for a while.
func loseQuorum(s *step) {
	survivor := pick(s, s.voters())
	others := s.machinesWhere(func(m *machine) bool { return m != survivor && m.identity.raft != nil })
	if len(s.voters()) < 2 {
		return
	}
	if s.chance(50) {
		s.setCut([]*machine{survivor}, others, true)
		s.endure("%v is cut off from the other managers", survivor)
	}
	s.say("# %v are lost", others)
	for _, m := range others {
		m.lose()
	}
	s.setCut([]*machine{survivor}, others, false)
	if s.chance(40) {
		s.say("# %v reboots", survivor)
		survivor.powerOff()
		survivor.powerOn()
	}
	s.sleep(s.ctx, s.awhile())
	s.regainQuorum()
	s.findManagers(others)
}

// isQuorumLost reports whether too few voters are left, even if all faults end.
func (w *world) isQuorumLost() bool {
	left := 0
	for _, p := range w.group.peers {
		if m := w.machineOf(p.ID); p.Voter && m != nil && !m.lost && m.identity.raft != nil && (m.daemon == nil || !m.daemon.process.halfLeft) {
			left++
		}
	}
	return left < api.Quorum(w.group.voterCount())
}

// regainQuorum recovers the cluster on the manager with the longest log, if the quorum is lost for good.
func (s *step) regainQuorum() {
	for try := 0; try < 20 && s.isQuorumLost() && s.ctx.Err() == nil; try++ {
		left := s.machinesWhere(func(m *machine) bool { return !m.lost && m.identity.raft != nil && m.identity.raft.group == s.group })
		if len(left) == 0 {
			return
		}
		s.recoverOn(slices.MaxFunc(left, func(a, b *machine) int { return cmp.Compare(a.identity.raft.have, b.identity.raft.have) }))
		s.sleep(s.ctx, time.Duration(1+try)*time.Second)
	}
}

func (s *step) recoverOn(m *machine) {
	before, fate := s.group, s.anyFate()
	alone := func() bool {
		return s.group != before && s.state.Cluster.Epoch == s.group.epoch && len(s.state.Managers()) == 1 && s.leader() == m
	}
	if !s.promised(alone, on(m), "cluster recover --yes %s", fate).succeeded() || fate != "" {
		return
	}
	began := s.group.began
	isGone := func(id api.NodeID) bool {
		return id != m.identity.Node && before.stats().Votes(id) && began.Nodes[id] != nil
	}
	if only := volumeplan.Read(began).OnlyOn(isGone); len(only) > 0 {
		s.violate(doneAsSaid, "orch cluster recover has succeeded without a flag for the volumes %v", only)
	}
}

// findManagers starts former managers. Nothing but the recovered cluster tells them that they were left behind, and a
// majority of them would go on by itself (docs/on-call.md, "There is no leader"). So each waits for the one before.
func (s *step) findManagers(lost []*machine) {
	for _, m := range lost {
		isHarmless := func() bool {
			return m.identity.raft == nil || m.identity.raft.group == s.group || m.identity.leftBehindBy != ""
		}
		if disk := m.identity.raft; isHarmless() || disk.group.voterCount() > 1 && s.chance(70) {
			s.say("# %v returns", m)
			m.find()
		}
		if m.lost || !s.within(10*time.Second, isHarmless) {
			m.lose()
			s.wipe(m)
			m.find()
		}
		s.readmit(m, oneOf(s, api.RoleManager, s.anyRole()))
	}
}

// clusterBackup is the output of `orch cluster backup`.
type clusterBackup struct{ content, key string }

func backUpCluster(s *step) {
	key := s.orch("cluster backup-key -q %s", s.maybe(20, "--rotate"))
	saved := s.orch("cluster backup -")
	if again := s.orch("cluster backup-key -q"); key.succeeded() && saved.succeeded() && again.stdout == key.stdout {
		s.members.backups = append(s.members.backups, clusterBackup{saved.stdout, key.stdout})
	}
}

func restoreCluster(s *step) {
	if len(s.members.backups) == 0 {
		return
	}
	saved := oneOf(s, s.members.backups...)
	if s.chance(50) { // the backup knows the volumes, but not their last change
		backUpCluster(s)
		saved = s.members.backups[len(s.members.backups)-1]
		s.orch("%s", oneOf(s, s.drawMove, s.drawMove, s.drawRestore)())
		s.sleep(s.ctx, s.awhile())
	}
	s.loseAllManagers(func(host *machine) *command {
		must(os.WriteFile("cluster.backup", []byte(saved.content), 0o600))
		return s.execute(&command{door: on(host), args: strings.Fields("cluster restore cluster.backup"), stdin: saved.key})
	})
}

// loseAllManagers installs one of the managers anew, and repeats restore on it until that succeeds. The workers live
// on. It has to run in a calamity.
func (s *step) loseAllManagers(restore func(host *machine) *command) {
	host := pick(s, s.voters())
	if host == nil {
		return
	}
	others := s.machinesWhere(func(m *machine) bool { return m != host && m.identity.raft != nil })
	s.say("# all managers are lost: %v", append(others, host))
	for _, m := range append(others, host) {
		m.lose()
	}
	s.wipe(host)
	s.sleep(s.ctx, s.awhile())
	host.find()
	for try := 1; !host.isMember() && s.ctx.Err() == nil; try++ {
		switch c := restore(host); {
		case c.succeeded() && (s.state.Cluster.Epoch != s.group.epoch || !slices.Contains(s.voters(), host)):
			s.violate(doneAsSaid, "%v has restored the cluster, but is not its manager", host)
		case !c.succeeded() && try >= 20:
			s.violate(settles, "the cluster cannot be restored: %s", c.stderr)
		}
		s.sleep(s.ctx, time.Duration(try)*time.Second)
	}
	s.findManagers(others)
	for _, m := range s.machinesWhere(s.isOutcast) {
		s.readmit(m, api.RoleWorker)
	}
}
