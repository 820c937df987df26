package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A node with a short lease reports more often, even without news.
func TestHeartbeatFollowsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		c.snap.Cluster.LeaseTimeout = heartbeat / 10
		run(t, m, c)
		const reports = 40
		start := time.Now()
		await(t, "reports", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.reports >= reports
		})
		if took := time.Since(start); took > reports*heartbeat/4 {
			t.Errorf("%d reports took %v", reports, took)
		}
	})
}

// Many long statuses are spread over several reports, because managers refuse large ones.
func TestReportSize(t *testing.T) {
	r, reported := newReports(), 0
	const tasks, most = 1000, 4 << 20
	output := strings.Repeat("\x01", 5000)
	for i := range tasks {
		r.status(api.TaskID(fmt.Sprint(i)), api.TaskStatus{State: api.TaskFailed, Message: output})
	}
	for len(r.news) > 0 {
		<-r.news
		report := r.next("n1", netip.AddrPort{})
		text, err := json.Marshal(report)
		if err != nil || len(text) > most {
			t.Fatalf("a report of %d bytes, %v", len(text), err)
		}
		reported += len(report.Statuses)
		r.accepted(report)
	}
	if reported != tasks {
		t.Errorf("%d tasks were reported, want %d", reported, tasks)
	}
}

func TestReportsAreSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		run(t, m, c)
		await(t, "the agent follows the managers", func() bool { _, ok := m.lastPlan(); return ok })
		c.mu.Lock()
		c.reportErr = errors.New("no leader")
		c.mu.Unlock()
		c.put(assigned("a", "n1"))
		await(t, "the task starts without an accepted report", func() bool { return len(m.history()) == 3 })
		c.mu.Lock()
		c.reportErr = nil
		c.mu.Unlock()
		reaches(t, c, "a", api.TaskRunning)
	})
}

// A node notices that the managers have removed it. An error for lack of a leader does not
// change the answer.
func TestRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		a := newAgent(newMachine(), c, newLease())
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { a.sendReports(ctx); done <- nil }()
		for _, tt := range []struct {
			err     error
			refused bool
		}{
			{api.Errorf(api.CodeDenied, "not a member"), true},
			{api.Errorf(api.CodeUnavailable, "no leader"), true},
			{nil, false},
			{api.Errorf(api.CodeUnavailable, "no leader"), false},
		} {
			c.mu.Lock()
			c.reportErr = tt.err
			c.mu.Unlock()
			time.Sleep(3 * heartbeat)
			if a.Refused() != tt.refused {
				t.Errorf("after %v: refused %v", tt.err, a.Refused())
			}
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A node reports, and so keeps its lease, while its container runtime hangs.
func TestReportsDoNotWaitForTheRuntime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.hangs = true
		run(t, m, c)
		await(t, "the node reports", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return c.reports > 0 })

		m, c = newMachine(), newCluster()
		run(t, m, c)
		await(t, "the node reports its properties", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return c.info != nil && c.info.OS == "linux" })
	})
}

func TestLag(t *testing.T) {
	t0 := time.Unix(0, 0)
	var l lag
	steps := []struct {
		have, newest api.Index
		at           time.Duration
		want         bool
	}{
		{5, 5, 0, false},
		{5, 6, time.Second, false},
		{6, 7, 3 * time.Second, false}, // version 6 has arrived, so the manager is only a little behind
		{6, 8, 3500 * time.Millisecond, false},
		{6, 9, 4 * time.Second, true},
		{6, 9, 4500 * time.Millisecond, false}, // the next manager has its own time
		{6, 9, 5500 * time.Millisecond, true},
	}
	for _, s := range steps {
		if got := l.tooLong(api.Version{Index: s.have}, api.Version{Index: s.newest}, t0.Add(s.at)); got != s.want {
			t.Errorf("at %v: %v, want %v", s.at, got, s.want)
		}
	}
}

// A node reports an engine that has not answered for 30 s, and an engine that answers again.
func TestSilentEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		silent := func() bool { c.mu.Lock(); defer c.mu.Unlock(); return c.info != nil && c.info.EngineSilent }
		hang := func(hangs bool) { m.mu.Lock(); defer m.mu.Unlock(); m.hangs = hangs }
		run(t, m, c)
		for _, step := range []struct {
			hangs  bool
			after  time.Duration
			silent bool
		}{
			{true, 24 * time.Second, false}, // the upgrade of an engine takes this long
			{false, time.Minute, false},
			{true, 24 * time.Second, false},
			{true, 16 * time.Second, true},
			{true, time.Hour, true},
			{false, 11 * time.Second, false},
		} {
			hang(step.hangs)
			time.Sleep(step.after)
			if silent() != step.silent {
				t.Fatalf("hangs: %v; after %v the node reports a silent engine: %v", step.hangs, step.after, silent())
			}
		}
	})
}

// On a busy disk, the engine may be too slow once. An upgrade is refused until the leader knows that it answers.
func TestEngineThatWasSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.hangs = true
		run(t, m, c)
		time.Sleep(6 * time.Second)
		m.mu.Lock()
		m.hangs = false
		m.mu.Unlock()
		time.Sleep(2 * enginePoll)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.info == nil || c.info.EngineVersion == "" {
			t.Errorf("the leader has the info %+v", c.info)
		}
	})
}

// A node repeats its info once for each change of the leader's copy. Under an older leader, which drops
// fields and sends no stamp, it repeats the info only once per infoInterval.
func TestInfoIsReportedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.snap = c.snap.With([]api.Change{{Node: &api.Node{ID: "n1"}}}) // the state never gets the info
		run(t, newMachine(), c)
		time.Sleep(3 * heartbeat)
		for _, step := range []struct {
			name  string
			stamp api.InfoStamp
			wait  time.Duration
			want  int
		}{
			{"a leader", api.InfoStamp{Term: 2, Modified: 5}, 3 * heartbeat, 1},
			{"no change", api.InfoStamp{Term: 2, Modified: 5}, 3 * infoInterval, 0},
			{"another leader", api.InfoStamp{Term: 3, Modified: 5}, 3 * heartbeat, 1},
			{"a changed node", api.InfoStamp{Term: 3, Modified: 9}, 3 * heartbeat, 1},
			{"a restored cluster", api.InfoStamp{Epoch: 1, Term: 3, Modified: 9}, 3 * heartbeat, 1},
		} {
			c.mu.Lock()
			c.stamp, c.infos = step.stamp, 0
			c.mu.Unlock()
			time.Sleep(step.wait)
			c.mu.Lock()
			if c.infos != step.want {
				t.Errorf("%s: %d reports have the info, want %d", step.name, c.infos, step.want)
			}
			c.mu.Unlock()
		}
	})
}
