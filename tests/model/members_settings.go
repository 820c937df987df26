package model

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

var settingOperations = []operation{
	{name: "cluster update", weight: 2, calls: []string{api.CallUpdateCluster.Path}, run: updateCluster},
	{name: "autolock", weight: 1, calls: []string{api.CallUpdateCluster.Path, api.CallUnlockKey.Path, api.CallUnlock.Path}, run: autolock},
	{name: "rotate a token", weight: 1, calls: []string{api.CallRotateToken.Path}, run: ordinarily(rotateToken)},
	{name: "rotate the gossip key", weight: 1, calls: []string{api.CallRotateGossipKey.Path}, run: func(s *step) {
		old := s.state.Cluster // a recovery keeps the key in use, because the other nodes find the manager with it
		s.promised(func() bool {
			replaced := !bytes.Equal(s.state.Cluster.GossipKey, old.GossipKey)
			return replaced || s.state.Cluster.Epoch != old.Epoch && s.excuse(stateWentBack, "the gossip key")
		}, s.anyDoor(), "cluster rotate-gossip-key")
	}},
	{name: "ca rotate", weight: 1, calls: []string{api.CallRotateAuthority.Path, api.CallFinishRotation.Path}, run: ordinarily(rotateAuthority)},
	{name: "upgrade", weight: 3, run: func(s *step) {
		if m := pick(s, s.machinesWhere(func(m *machine) bool { return m.old })); m != nil {
			s.upgrade(m)
		}
	}},
}

func updateCluster(s *step) {
	set := func(flag string, field func(*api.Cluster) time.Duration, values ...time.Duration) {
		value := oneOf(s, values...)
		s.promised(func() bool { return field(s.state.Cluster) == value }, s.anyDoor(), "cluster update --%s %v", flag, value)
	}
	switch s.IntN(6) {
	case 0, 1:
		set("lease", func(c *api.Cluster) time.Duration { return c.LeaseTimeout }, 3*time.Second, api.DefaultLease, 10*time.Second)
	case 2, 3:
		set("election-timeout", (*api.Cluster).Election, api.DefaultElectionTimeout, 300*time.Millisecond, time.Second)
	case 4:
		set("gossip-key-life", (*api.Cluster).GossipLife, time.Hour, api.DefaultGossipKeyLife)
	default:
		s.orch("cluster update %s", oneOf(s, "--return dsr", "--return tunnel", "--certificate-life 1500h", "--encryption off", "--encryption auto"))
	}
}

// autolock switches it on or off, or replaces its key. A manager then restarts.
func autolock(s *step) {
	if s.state.Cluster.UnlockKey != nil && s.chance(50) {
		s.orch("cluster update --autolock=false")
		return
	}
	s.orch("cluster update --autolock")
	if s.chance(50) {
		s.orch("unlock-key --rotate")
	}
	s.sleep(s.ctx, 2*time.Second)
	restartDaemon(s)
}

// unlockManagers is the operator, who has kept all unlock keys, and notices a locked manager within seconds.
func (w *world) unlockManagers() {
	for _, m := range w.machines {
		if m.daemon != nil && m.daemon.process.locked && w.dice.oneIn("unlock "+m.name, 2) {
			key := m.identity.unlockKey.Text()
			w.spawn(func() { w.execute(&command{door: on(m), args: []string{"unlock"}, stdin: key}) })
		}
	}
}

// rotateToken also tries the old token on a machine that is in no cluster.
func rotateToken(s *step) {
	role := s.anyRole()
	old := s.orch("join-token -q %s", role)
	if !old.succeeded() || !s.orch("join-token -q --rotate %s", role).succeeded() {
		return
	}
	stranger := s.newMachine("stranger", 99)
	stranger.startDaemon()
	defer stranger.killDaemon()
	if s.orchAt(on(stranger), "join %s", strings.TrimSpace(old.stdout)).succeeded() {
		s.violate(doneAsSaid, "a machine has joined with a token that was replaced")
	}
}

func rotateAuthority(s *step) {
	old := s.state.Cluster.Authority.ID()
	replaced := func() bool { return s.state.Cluster.Authority.ID() != old }
	if s.chance(50) {
		s.promised(func() bool { return s.state.Cluster.Rotation != nil }, s.anyDoor(), "ca rotate --grace %s", oneOf(s, "0s", "20s"))
	} else if s.orch("ca rotate --detach").succeeded() {
		s.sleep(s.ctx, 800*time.Millisecond)
		s.promised(replaced, s.anyDoor(), "ca finish --yes")
	}
}

// beginsOld reports whether the day's first machines are of the last release. Such a machine runs the present code, and
// only reports as that release does. No check makes an exception for it. tests/e2e runs the real release.
func (w *world) beginsOld() bool { return mix(w.dice.seed)%6 == 0 }

func (s *step) upgrade(m *machine) {
	s.say("%v$ apt install ./orch.deb", m)
	m.old = false
	m.restartDaemon()
}

// upgradeAll is for the evening.
func (s *step) upgradeAll() {
	for _, m := range s.machinesWhere(func(m *machine) bool { return m.old }) {
		s.upgrade(m)
		s.sleep(s.ctx, 2*time.Second)
	}
}

// jumpClock sets a clock of a cluster at rest, and sets it back. No server that has run for a while may end.
func (s *step) jumpClock() {
	if s.chance(70) {
		return
	}
	const calm = 10 * time.Second
	steady := slices.DeleteFunc(s.allContainers(), func(c *container) bool { return !s.isSteady(c) || loaderPatience(c) > 0 })
	m := s.victim()
	runs := make([]int, len(steady))
	for i, c := range steady {
		runs[i] = c.runs
	}
	by := oneOf(s, 30*time.Second, 10*time.Minute, 3*time.Hour) * oneOf(s, time.Duration(1), -1)
	for _, by := range []time.Duration{by, -by} {
		s.say("# the clock of %v jumps by %v", m, by)
		m.clock.ahead.Add(int64(by))
		s.sleep(s.ctx, calm)
	}
	for i, c := range steady {
		if !c.isRunning() || c.runs != runs[i] {
			s.violate(clockHarmless, "%v has ended", c)
		}
	}
	s.settle()
}

// isSteady reports whether a container is a healthy server that no deadline ends: it is in no update, and no backup
// stops it.
func (w *world) isSteady(c *container) bool {
	t := w.state.Tasks[c.task.ID]
	if t == nil || !c.isRunning() || c.program().lasts > 0 || c.program().sick || t.Status.State != api.TaskRunning {
		return false
	}
	svc := w.state.Services[t.ServiceID]
	return svc != nil && t.SpecVersion == svc.SpecVersion && !svc.Spec.Mode.Job() && t.Desired == api.DesiredRun && (svc.Update == nil || svc.Update.State == api.UpdateCompleted) && len(svc.Spec.Backups) == 0
}
