package model

import (
	"context"
	"os"
	"path"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/operate/notify"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// The names of the targets.
const (
	team      = "team"
	ops       = "ops" // also hears of successful deploys
	heartbeat = "alive"
)

const heartbeatEvery = 20 * time.Second

var targetRecords = api.RecordKind[send.Target]{Name: "notification target"}

var notifyOperations = []operation{
	{name: "notify add", weight: 1, early: true, calls: []string{api.CallAddNotify.Path}, run: addTarget},
	{name: "notify test or rm", weight: 1, calls: []string{api.CallTestNotify.Path, api.CallRemoveNotify.Path}, run: func(s *step) {
		s.orch("notify %s %s", oneOf(s, "test", "test", "rm"), s.anyTarget())
	}},
	{name: "a target is absent", weight: 2, run: func(s *step) {
		name := s.anyTarget()
		s.people.inboxes.absent[name]++
		s.endure("the target %s does not answer", name)
		s.sleep(s.ctx, s.awhile())
		s.people.inboxes.absent[name]--
	}},
}

// addTarget seldom chooses a short patience, which makes the leader look more often.
func addTarget(s *step) {
	name := oneOf(s, team, ops, ops, ops, heartbeat)
	settings := s.maybe(60, "--after "+oneOf(s, "10s", "20s", "20s")) + when(name == ops, " --deploys")
	if name == heartbeat {
		settings = "--heartbeat --every " + heartbeatEvery.String()
	}
	s.orch("notify add %s https://hooks.invalid/%[1]s %s %s", name, settings, s.maybe(50, "--replace"))
}

func (s *step) anyTarget() string {
	return pick(s, append(api.SortedKeys(targetRecords.Encoded(s.state)), ops))
}

// quorumFiles is the directory in which managers remember that they have reported a lost quorum.
const quorumFiles = "quorum"

func emptyQuorumFiles() {
	must(os.RemoveAll(quorumFiles))
	must(os.Mkdir(quorumFiles, 0o700))
}

func (d *daemon) notifications() feature.Feature {
	return notify.New(notify.Config{
		Hostname: d.name, Local: d.localClient(d), Send: d.sendMessage, QuorumFile: path.Join(quorumFiles, string(d.identity.Node)),
	})
}

// sendMessage stands for the network and the targets' servers, which are where the laptop is.
func (d *daemon) sendMessage(ctx context.Context, t *send.Target, m *news.Message) (string, *send.Error) {
	defer d.enter()()
	name := path.Base(t.URL)
	box, sender := d.inboxOf(name), d.asSender()
	sent := false
	timeOut := func() (string, *send.Error) {
		d.sleep(ctx, send.Timeout)
		return "", &send.Error{Reason: "the server does not answer in time", Unanswered: sent}
	}
	travel := func() bool {
		return d.sleep(ctx, d.delay(d.machine, d.laptop, "notify "+name)) && !d.dead() && d.reaches(d.machine, d.laptop)
	}
	if !travel() {
		return timeOut()
	}
	sent = true
	absent, outcome := d.people.inboxes.absent[name] > 0, d.dice.draw("target "+name)%8
	if absent && outcome > 0 {
		return "", &send.Error{Reason: "the server answers 503 Service Unavailable"}
	}
	if box != nil {
		box.receive(m, sender)
	}
	if absent || d.people.inboxes.mute || !travel() { // only the answer is lost
		return timeOut()
	}
	if box != nil && m.ID != "" {
		box.confirmed[m.ID] = sender
	}
	return "200 OK", nil
}

// sender is a daemon during one term of Raft.
type sender struct {
	*daemon
	term uint64
}

func (d *daemon) asSender() sender {
	if d.manager == nil {
		return sender{d, 0}
	}
	return sender{d, d.manager.raft.term}
}

// inboxOf returns the inbox of the target that a daemon knows by this name. It is nil if the cluster has left the
// daemon behind.
func (d *daemon) inboxOf(name string) *inbox {
	if d.manager == nil || d.manager.raft.group != d.world.group {
		return nil
	}
	record := targetRecords.Encoded(d.manager.raft.store.Snapshot())[name]
	if box := d.people.inboxes.byName[name]; record != nil && box != nil && box.created == record.Meta.Created {
		return box
	}
	return nil
}
