package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
)

var t0 = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// drain runs a queue for some seconds, and returns its attempts as "SECOND ID DROPPED".
func drain(q *queue, t *send.Target, seconds int, outcome func(second int, id string) *send.Error) (log []string) {
	for second := range seconds {
		now := t0.Add(time.Duration(second) * time.Second)
		if m := q.next(t, now); m != nil {
			log = append(log, fmt.Sprintf("%d %s %d", second, m.ID, m.Dropped))
			q.settle(m, now, outcome(second, m.ID))
		}
	}
	return log
}

func queueOf(messages int) *queue {
	q := &queue{}
	for i := range messages {
		q.push(&news.Message{ID: fmt.Sprint("m", i)})
	}
	return q
}

func TestQueue(t *testing.T) {
	until := func(end int, err *send.Error) func(int, string) *send.Error {
		return func(second int, _ string) *send.Error {
			if second < end {
				return err
			}
			return nil
		}
	}
	hook, heartbeat := &send.Target{}, &send.Target{NotifySettings: api.NotifySettings{Type: api.NotifyHeartbeat, Every: time.Minute}}
	for name, tt := range map[string]struct{ got, want []string }{
		"back-off, in order": {drain(queueOf(2), hook, 2000, until(600, &send.Error{})),
			[]string{"0 m0 0", "2 m0 0", "6 m0 0", "14 m0 0", "30 m0 0", "62 m0 0", "126 m0 0", "254 m0 0", "510 m0 0", "810 m0 0", "811 m1 0"}},
		"Retry-After": {drain(queueOf(1), hook, 100, until(1, &send.Error{RetryAfter: 40 * time.Second})), []string{"0 m0 0", "40 m0 0"}},
		"a refused message does not block": {drain(queueOf(3), hook, 100, until(15, &send.Error{Refused: true})),
			[]string{"0 m0 0", "2 m0 0", "6 m0 0", "14 m0 0", "30 m1 1", "31 m2 0"}},
		"a full queue": {drain(queueOf(maxQueue+5), hook, 2, until(0, nil)), []string{"0 m0 5", "1 m6 0"}},
		"a heartbeat":  {drain(queueOf(0), heartbeat, 130, until(3, &send.Error{})), []string{"0  0", "2  0", "6  0", "66  0", "126  0"}},
	} {
		if diff := cmp.Diff(tt.want, tt.got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// A waiting message keeps its codes. Its record has none, because version 0.3 refuses to change a record with an unknown field.
func TestQueueKeepsCodes(t *testing.T) {
	snap := &api.Snapshot{}
	commit := func(changes []api.Change, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		snap = snap.With(changes)
	}
	message := func(id string, code api.ProblemCode) news.Message {
		return news.Message{ID: id, Items: []news.Item{{Name: "web"}, {Name: "n2", Code: code}}}
	}
	commit(queueRecords.Put(snap, "team", &queue{}))
	for _, m := range []news.Message{message("m1", api.ProblemDiskFull), message("m2", api.ProblemNodeDown)} {
		commit(changeQueue(snap, "team", func(q *queue) { q.push(&m) }))
	}
	if stored := string(queueRecords.Encoded(snap)["team"].Value); strings.Contains(stored, "code") {
		t.Errorf("the record has a code: %s", stored)
	}
	// A leader of version 0.3 delivers the first message, and queues another.
	commit(queueRecords.Put(snap, "team", &queue{Messages: []news.Message{message("m2", ""), message("m3", "")}}))
	q, err := readQueue(snap, "team")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]news.Message{message("m2", api.ProblemNodeDown), message("m3", "")}, q.Messages); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTargets(t *testing.T) {
	const url = "https://hooks.example.com/s3cr3t"
	manager := &api.Node{ID: "n1", Hostname: "n1", Role: api.RoleManager}
	snap := &api.Snapshot{Cluster: &api.Cluster{ID: "c1"}, Nodes: map[api.NodeID]*api.Node{"n1": manager}}
	add := func(want string, req api.AddNotifyRequest) {
		t.Helper()
		var changes []api.Change
		target, err := targetOf(&req)
		if err == nil {
			changes, err = planAdd(snap, req.Name, target, req.Replace)
		}
		if got := fmt.Sprint(err); (err == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "s3cr3t") {
			t.Errorf("%+v: %v, want %q", req, err, want)
		}
		snap = snap.With(changes)
	}
	add("", api.AddNotifyRequest{Name: "team", URL: url + "\n", NotifySettings: api.NotifySettings{Cluster: "Köln 1"}})
	add("", api.AddNotifyRequest{Name: "team", URL: url})
	add("", api.AddNotifyRequest{Name: "alive", URL: url, NotifySettings: api.NotifySettings{Type: api.NotifyHeartbeat}})
	add("--replace", api.AddNotifyRequest{Name: "team", URL: url + "2"})
	add("looks like a URL", api.AddNotifyRequest{Name: url, URL: "team"})
	add("unknown type", api.AddNotifyRequest{Name: "x", URL: url, NotifySettings: api.NotifySettings{Type: url}})
	add("between 1s and 24h", api.AddNotifyRequest{Name: "x", URL: url, NotifySettings: api.NotifySettings{After: -time.Second}})
	add("add --heartbeat", api.AddNotifyRequest{Name: "x", URL: url, NotifySettings: api.NotifySettings{Every: time.Second}})
	add("--cluster-name", api.AddNotifyRequest{Name: "x", URL: url, NotifySettings: api.NotifySettings{Cluster: "a\r\nBcc: b"}})
	add("--ca-cert", api.AddNotifyRequest{Name: "x", URL: url, CACert: "nonsense"})

	changes, _ := changeQueue(snap, "team", func(q *queue) {
		*q = *queueOf(2)
		drain(q, &send.Target{}, 15, func(int, string) *send.Error { return &send.Error{Reason: "no"} })
	})
	snap = snap.With(changes)
	if found := problems(snap, t0); len(found) != 1 || found[0].Name != "team" || !strings.HasSuffix(found[0].Why, ": no") {
		t.Errorf("problems of a failing target: %+v", found)
	}
	add("", api.AddNotifyRequest{Name: "team", URL: url + "2", Replace: true})
	list, err := listTargets(snap)
	want := []api.NotifyEntry{
		{Name: "alive", NotifySettings: api.NotifySettings{Type: api.NotifyHeartbeat, Cluster: "Köln 1", Every: time.Minute}},
		{Name: "team", NotifySettings: api.NotifySettings{Type: api.NotifyWebhook, Cluster: "Köln 1", After: 30 * time.Second}, Waiting: 2},
	}
	if diff := cmp.Diff(want, list.Targets); diff != "" || err != nil || len(problems(snap, t0)) > 0 {
		t.Errorf("after --replace: %v, %v, targets (-want +got):\n%s", err, problems(snap, t0), diff)
	}
}

func TestWhoTellsOfTheQuorum(t *testing.T) {
	type others = map[api.NodeID]*api.QuorumWatch
	patience := quorumPatience(time.Second, time.Second)
	lost := func(d time.Duration) news.Timer { return news.Timer{Holds: true, Lasted: d} }
	silent, told := &api.QuorumWatch{}, &api.QuorumWatch{Told: []string{"team"}}
	for name, tt := range map[string]struct {
		view quorumView
		want quorumAction
	}{
		"an ordinary election":           {quorumView{leaderless: lost(3 * time.Second)}, stay},
		"the only survivor":              {quorumView{leaderless: lost(patience)}, tellLoss},
		"the first of two":               {quorumView{leaderless: lost(patience), others: others{"c": silent}}, tellLoss},
		"the second of two":              {quorumView{leaderless: lost(patience), others: others{"a": silent}}, stay},
		"the first cannot deliver":       {quorumView{leaderless: lost(patience + turn), others: others{"a": silent}}, tellLoss},
		"another has told":               {quorumView{leaderless: lost(time.Hour), others: others{"c": told}}, standBack},
		"another has told another":       {quorumView{leaderless: lost(time.Hour), others: others{"c": {Told: []string{"pager"}}}}, tellLoss},
		"another has a leader":           {quorumView{leaderless: lost(time.Hour), others: others{"c": {HasLeader: true}}}, standBack},
		"told before a restart":          {quorumView{told: true, leaderless: lost(time.Hour)}, stay},
		"a leader for a moment":          {quorumView{told: true, leaderless: news.Timer{Gone: time.Second}}, stay},
		"the end":                        {quorumView{told: true, leaderless: news.Timer{Gone: patience}, others: others{"c": told}}, tellEnd},
		"the end, after a partition":     {quorumView{told: true, leaderless: news.Timer{Gone: time.Second}, others: others{"a": told}}, leaveToOther},
		"the end of what was never told": {quorumView{leaderless: news.Timer{Gone: time.Hour}}, stay},
	} {
		tt.view.self, tt.view.target, tt.view.patience = "b", "team", patience
		if got := tt.view.decide(); got != tt.want || got != stay && !tt.view.needsOthers() {
			t.Errorf("%s: action %d, want %d", name, got, tt.want)
		}
	}
}

func TestRehearsalTellsNobody(t *testing.T) {
	snap := new(api.Snapshot).With([]api.Change{{Record: &api.Record{Kind: api.Rehearsals.Name, ID: api.RehearsalName}}})
	changes, err := targetRecords.Put(snap, "ops", &send.Target{})
	if err != nil {
		t.Fatal(err)
	}
	active, _ := activeTargets(snap.With(changes))
	if listening, _ := listeners(snap.With(changes)); len(active)+len(listening) > 0 {
		t.Errorf("targets: %v, %v", active, listening)
	}
}

// A newer manager has written a record in another form. A test cannot upgrade, so a readable record stands for the upgrade.
func TestAdviceForUnreadableRecord(t *testing.T) {
	snap := &api.Snapshot{}
	newer, err := api.RecordKind[string]{Name: queueRecords.Name}.Put(snap, "team", new("another form"))
	if err != nil {
		t.Fatal(err)
	}
	found := problems(snap.With(newer), t0)
	if len(found) != 1 || found[0].Code != api.ProblemUnreadable || !strings.HasPrefix(found[0].Do, "upgrade all managers") {
		t.Errorf("with an unreadable record: %+v", found)
	}
	readable, err := queueRecords.Put(snap, "team", &queue{})
	if err != nil {
		t.Fatal(err)
	}
	if found := problems(snap.With(readable), t0); len(found) > 0 {
		t.Errorf("with a readable record: %+v", found)
	}
}
