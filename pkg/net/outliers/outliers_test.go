package outliers

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

// shop has the nodes n1 to n4, and the tasks t1 to t3 of the service web on the first three.
func shop(change func(*api.Service)) *api.Snapshot {
	web := &api.Service{
		ID: "web-id", SpecVersion: 1, VIP: netip.MustParseAddr("10.128.0.100"), Spec: api.ServiceSpec{Name: "web"},
		Ports: []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}},
	}
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{}, Tasks: map[api.TaskID]*api.Task{}, Services: map[api.ServiceID]*api.Service{web.ID: web}}
	for i := 1; i <= 4; i++ {
		n := &api.Node{ID: api.NodeID(fmt.Sprint("id", i)), Hostname: fmt.Sprint("n", i), Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), State: api.NodeReady}
		snap.Nodes[n.ID] = n
		if i < 4 {
			t := &api.Task{
				ID: api.TaskID(fmt.Sprint("t", i)), ServiceID: web.ID, ServiceName: "web", Slot: i, NodeID: n.ID, SpecVersion: 1, Desired: api.DesiredRun,
				Status: api.TaskStatus{State: api.TaskRunning}, Endpoint: api.Endpoint{Addr: taskAddr(i), State: api.EndpointReady},
			}
			snap.Tasks[t.ID] = t
		}
	}
	if change != nil {
		change(web)
	}
	return snap
}

func taskAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 128, 0, byte(i)}) }

var port = api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: 8080, Protocol: api.TCP}

// refuseFor lets the third task refuse its clients at the published port for some rounds. It returns the last verdicts.
func refuseFor(p *ports, view *api.Snapshot, rounds int) (last map[api.FrontendKey]map[netip.Addr]loadbalancer.Verdict) {
	plan := new(network.Plan(view, "id1", nil, nil))
	good := loadbalancer.Evidence{Offered: 10, Served: 10, Answered: 10, Prompt: 10}
	evidence := map[api.FrontendKey]map[netip.Addr]loadbalancer.Evidence{port: {taskAddr(1): good, taskAddr(2): good, taskAddr(3): {Offered: 10, Failed: 10}}}
	for range rounds {
		last = p.judge(round{view: view, plan: plan, evidence: evidence, now: p.last.now.Add(loadbalancer.Round)})
	}
	return last
}

func newPorts() *ports { return &ports{last: round{now: time.Unix(1e9, 0)}} }

func TestWhoIsEjectedAtAPort(t *testing.T) {
	updating := func(state api.UpdateState, more func(*api.Service)) func(*api.Service) {
		return func(svc *api.Service) {
			svc.Update = &api.UpdateStatus{State: state}
			more(svc)
		}
	}
	byDefault := func(*api.Service) {}
	lax := func(svc *api.Service) { svc.Spec.IgnoreErrors = true }
	for name, test := range map[string]struct {
		change  func(*api.Service)
		ejected bool
	}{
		"by default":                 {nil, true},
		"with affinity":              {func(svc *api.Service) { svc.Spec.Balance.Affinity = api.AffinityClient }, true},
		"eject: false":               {func(svc *api.Service) { svc.Spec.Balance.KeepOutliers = true }, false},
		"in an update":               {updating(api.UpdateRunning, byDefault), false},
		"with fail_on_errors: false": {updating(api.UpdateRunning, lax), true},
		"in its rollback":            {updating(api.RollbackRunning, byDefault), true},
		"after it has paused":        {updating(api.UpdatePaused, byDefault), true},
		"a canary": {updating(api.UpdateRunning, func(svc *api.Service) {
			svc.Update.Canary, svc.Spec.Canary = true, &api.Canary{Percent: 30}
		}), false},
	} {
		p := newPorts()
		verdicts := refuseFor(p, shop(test.change), 5)
		if ejected := verdicts[port][taskAddr(3)].State == loadbalancer.Ejected; ejected != test.ejected || len(verdicts) > 1 {
			t.Errorf("%s: the verdicts are %+v", name, verdicts)
		}
		if e := p.ejections(); (len(e.Now) == 1 && e.Now[0].Port == "8080/tcp" && e.Totals["web"] == 1) != test.ejected {
			t.Errorf("%s: the node reports %+v", name, e)
		}
	}
}

// A replica with a volume keeps its address, but not its ejection.
func TestSuccessorAtTheSameAddressIsNotEjected(t *testing.T) {
	p := newPorts()
	refuseFor(p, shop(nil), 5)
	if verdicts := refuseFor(p, shop(nil), 1); len(verdicts) == 0 {
		t.Fatal("a new plan has ended the ejection")
	}
	view := shop(nil)
	successor := *view.Tasks["t3"]
	successor.ID = "t4"
	delete(view.Tasks, "t3")
	view.Tasks["t4"] = &successor
	if verdicts := refuseFor(p, view, 1); len(verdicts) > 0 {
		t.Errorf("the verdicts are %+v", verdicts)
	}
}

func ledgerOf(reports map[api.NodeID]outlier.Report) *ledger {
	var answers api.Answers[outlier.Report]
	for id, r := range reports {
		answers.Nodes = append(answers.Nodes, api.Answer[outlier.Report]{Node: id, Answer: &r})
	}
	l := &ledger{}
	for range 2 {
		l.add(&answers, time.Unix(1e9, 0))
	}
	return l
}

func TestProblems(t *testing.T) {
	ejections := func(list ...outlier.Ejection) outlier.Report {
		return outlier.Report{Ejections: outlier.Ejections{Now: list}}
	}
	paths := func(list ...outlier.Path) outlier.Report { return outlier.Report{Paths: list} }
	lossy := func(to api.NodeID) outlier.Path {
		return outlier.Path{Node: to, State: loadbalancer.PathLossy, Loss: 0.28}
	}
	silent := func(to api.NodeID, length time.Duration) outlier.Path {
		return outlier.Path{Node: to, State: loadbalancer.PathSilent, For: length, Loss: 1}
	}
	refuses := outlier.Ejection{Service: "web", Task: "t2", Port: "8080/tcp", Charge: loadbalancer.Charge{
		Fault: loadbalancer.Fails, Own: loadbalancer.Tally{Bad: 14, Of: 14}, Others: loadbalancer.Tally{Of: 27},
	}}
	hangs := outlier.Ejection{Service: "web", Task: "t3", Requests: true, Charge: loadbalancer.Charge{
		Fault: loadbalancer.Hangs, Own: loadbalancer.Tally{Bad: 40, Of: 40}, Others: loadbalancer.Tally{Bad: 1, Of: 81},
	}}
	reprieved := refuses
	reprieved.Task, reprieved.Reprieved = "t3", true
	for name, test := range map[string]struct {
		reports map[api.NodeID]outlier.Report
		down    api.NodeID
		want    []string
	}{
		"two nodes eject a task": {
			reports: map[api.NodeID]outlier.Report{"id1": ejections(refuses, refuses), "id3": ejections(refuses, hangs)},
			want: []string{"replica-ejected web: web.2 on n2 gets no new clients from n1 and n3: " +
				"it refused 14 of 14 connections to port 8080/tcp, the other replicas 0 of 27; also broken: web.3"},
		},
		"a second task is broken": {
			reports: map[api.NodeID]outlier.Report{"id1": ejections(hangs), "id2": ejections(refuses, reprieved)},
			want: []string{"replica-ejected web: web.3 on n3 still gets clients from n2, because at most half of the replicas are ejected: " +
				"it refused 14 of 14 connections to port 8080/tcp, the other replicas 0 of 27; also broken: web.2"},
		},
		"a task hangs": {
			reports: map[api.NodeID]outlier.Report{"id1": ejections(hangs)},
			want:    []string{"replica-ejected web: web.3 on n3 gets no new clients from n1: it answered none of 40 HTTP requests, the other replicas 80 of 81"},
		},
		"the task is gone": {reports: map[api.NodeID]outlier.Report{"id1": ejections(outlier.Ejection{Service: "web", Task: "gone"})}},
		"a node has rebooted without a leader": {
			reports: map[api.NodeID]outlier.Report{"id1": paths(silent("id2", time.Minute)), "id2": {Unplanned: true}},
		},
		"a node without tasks loses packets": {
			reports: map[api.NodeID]outlier.Report{"id1": {}, "id2": paths(outlier.Path{Node: "id1"}), "id3": paths(lossy("id1"))},
			want:    []string{"path-broken n3: 28% of the probes between n3 and n1 are lost"},
		},
		"one node loses packets": {
			reports: map[api.NodeID]outlier.Report{"id1": paths(lossy("id2")), "id2": paths(lossy("id1"), lossy("id3")), "id3": paths(lossy("id2"))},
			want:    []string{"path-broken n2: 28% of the probes between n1 and n2 are lost; 28% of the probes between n2 and n3 are lost"},
		},
		"one link is broken": {
			reports: map[api.NodeID]outlier.Report{"id1": paths(outlier.Path{Node: "id2"}, silent("id3", 12*time.Second)), "id2": paths(outlier.Path{Node: "id3"})},
			want:    []string{"path-broken n1: no probe between n1 and n3 has been answered for 12s"},
		},
		"a link flaps": {
			reports: map[api.NodeID]outlier.Report{"id1": paths(outlier.Path{Node: "id2", State: loadbalancer.PathSilent, Flaps: true}), "id2": {}},
			want:    []string{"path-broken n1: the path between n1 and n2 has failed several times, for seconds each"},
		},
		"a short outage": {reports: map[api.NodeID]outlier.Report{"id1": paths(silent("id3", 3*time.Second)), "id3": {}}},
		"no leader marks a dead node as down": {
			reports: map[api.NodeID]outlier.Report{"id1": paths(silent("id3", time.Minute)), "id2": paths(silent("id3", time.Minute))},
		},
		"a node is down": {
			reports: map[api.NodeID]outlier.Report{"id1": paths(silent("id3", time.Minute)), "id3": paths(silent("id1", time.Minute))}, down: "id3",
		},
		"a table of the plan is the fullest": {
			reports: map[api.NodeID]outlier.Report{"id4": {Tables: []outlier.Table{{Name: "flows", Used: 900, Size: 1024}, {Name: "frontends", Used: 95, Size: 100, OfPlan: true}}}},
			want:    []string{"table-full n4: its table frontends has 95 of 100 entries; changes that would overfill it are refused"},
		},
		"a table fills": {
			reports: map[api.NodeID]outlier.Report{"id4": {Tables: []outlier.Table{{Name: "flows", Used: 900, Size: 1024}}}},
			want:    []string{"table-full n4: its table flows has 900 of 1024 entries; connections that find no room may break"},
		},
	} {
		snap := shop(nil)
		if test.down != "" {
			snap.Nodes[test.down].State = api.NodeDown
		}
		var got []string
		for _, p := range ledgerOf(test.reports).problems(snap, time.Time{}) {
			got = append(got, fmt.Sprintf("%s %s: %s", p.Code, p.Name, p.Why))
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// Only a replica on another node than the ingress node replies directly.
func TestLostDirectRepliesAreSuspected(t *testing.T) {
	hangs := outlier.Report{Ejections: outlier.Ejections{Now: []outlier.Ejection{{Task: "t3", DSR: true, Charge: loadbalancer.Charge{Fault: loadbalancer.Hangs}}}}}
	for ingress, want := range map[api.NodeID]bool{"id1": true, "id3": false} {
		do := ledgerOf(map[api.NodeID]outlier.Report{ingress: hangs}).problems(shop(nil), time.Time{})[0].Do
		if strings.Contains(do, "return: tunnel") != want {
			t.Errorf("reported by %s: %s", ingress, do)
		}
	}
}

func TestNodeThatHasJustReturnedHasNoBadPath(t *testing.T) {
	silent := outlier.Report{Paths: []outlier.Path{{Node: "id1", State: loadbalancer.PathSilent, For: time.Minute}}}
	l := ledgerOf(map[api.NodeID]outlier.Report{"id1": {}})
	for round, want := range []int{0, 1} {
		l.add(&api.Answers[outlier.Report]{Nodes: []api.Answer[outlier.Report]{{Node: "id1", Answer: &outlier.Report{}}, {Node: "id3", Answer: &silent}}}, time.Unix(1e9, 0))
		if got := l.problems(shop(nil), time.Time{}); len(got) != want {
			t.Errorf("round %d after its return: %+v", round, got)
		}
	}
}

func TestOldReportsAreForgotten(t *testing.T) {
	l := ledgerOf(map[api.NodeID]outlier.Report{"id1": {Tables: []outlier.Table{{Name: "flows"}}}})
	silence := &api.Answers[outlier.Report]{Nodes: []api.Answer[outlier.Report]{{Node: "id1", Error: "did not answer"}}}
	for after, want := range []int{1, 1, 0} {
		l.add(silence, time.Unix(1e9, 0).Add(time.Duration(after)*reportLife))
		if got := l.problems(shop(nil), time.Time{}); len(got) != want {
			t.Errorf("after %d lives: %+v", after, got)
		}
	}
}

// A new plan costs a judgement only at the frontends whose backends have changed.
func TestOnlyChangedFrontendsAreJudged(t *testing.T) {
	p := newPorts()
	isJudged := func(view *api.Snapshot) bool {
		const mark = "a replica that the next judgement drops"
		if f := p.frontends[port]; f != nil {
			f.verdicts[mark] = loadbalancer.Verdict{Admit: 1}
		}
		p.judge(round{view: view, plan: new(network.Plan(view, "id1", nil, nil)), now: p.last.now.Add(loadbalancer.Round)})
		_, marked := p.frontends[port].verdicts[mark]
		return !marked
	}
	smaller := shop(nil)
	delete(smaller.Tasks, "t3")
	got := []bool{isJudged(shop(nil)), isJudged(shop(nil)), isJudged(smaller), isJudged(shop(func(svc *api.Service) { svc.Spec.Balance.KeepOutliers = true }))}
	if want := []bool{true, false, true, true}; !slices.Equal(got, want) {
		t.Errorf("judged: %v, want %v", got, want)
	}
}
