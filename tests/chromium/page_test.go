package chromium

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// The page of a large cluster. tests/e2e has the page of a real one.
func TestLargeCluster(t *testing.T) {
	s := simulate(t)
	tab := Start(t, "")
	tab.Open(s.link)
	tab.Await("h1", "All is well")
	for _, step := range []struct {
		name string
		run  func(*testing.T, *simulated, *Tab)
	}{
		{"first paint", testFirstPaint}, {"changes", testChanges}, {"long lists", testLongLists}, {"map", testMap}, {"risks", testRisks},
		{"back", testBack}, {"a link in the map", testMapLink}, {"a cut connection", testCutConnection},
		{"keyboard", testKeyboard}, {"a new event", testNewEvent}, {"midnight", testMidnight}, {"texts stay text", testTexts},
		{"odd states", testOddStates}, {"long names", testLongNames}, {"many problems", testManyProblems}, {"a log's backlog", testLogBacklog},
	} {
		t.Run(step.name, func(t *testing.T) { step.run(t, s, tab.For(t)) })
	}
}

// report logs durations. They never fail a test.
func report(t *testing.T, what string, took []time.Duration) {
	t.Helper()
	slices.Sort(took)
	t.Logf("%s: median %v, slowest of %d %v", what, took[len(took)/2].Round(time.Millisecond), len(took), slices.Max(took).Round(time.Millisecond))
}

// testFirstPaint measures from a blank tab until a view has its content.
func testFirstPaint(t *testing.T, s *simulated, tab *Tab) {
	for _, view := range []struct{ path, selector, text string }{
		{"/", ".counts", "2000/2000 tasks"},
		{"/services", "#services", "stack09_app9"},
		{"/services/stack03_app4", "#tasks", "stack03_app4.10"},
		{"/nodes", "#nodes", "n49"},
		{"/nodes/n07", "#tasks", "stack19_app5.8"},
	} {
		var took []time.Duration
		for range 3 {
			start := time.Now()
			tab.Open(s.address + view.path)
			tab.Await(view.selector, view.text)
			took = append(took, time.Since(start))
		}
		report(t, view.path, took)
	}
}

func (s *simulated) setState(t *testing.T, node int, state api.NodeState) {
	t.Helper()
	s.commit(t, func(snap *api.Snapshot) []api.Change {
		next := *snap.Nodes[nodeID(node)]
		next.State = state
		return []api.Change{{Node: &next}}
	})
}

// testChanges measures from the start of a commit until the first screen shows its effect.
func testChanges(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address)
	tab.Await("h1", "All is well")
	var took []time.Duration
	for i := range 5 {
		for _, state := range []api.NodeState{api.NodeDown, api.NodeReady} {
			start := time.Now()
			s.setState(t, 10+i, state)
			tab.Await("#changes li:first-child", fmt.Sprintf("n%d %s", 10+i, state))
			tab.Await("h1", map[api.NodeState]string{api.NodeDown: "1 problem", api.NodeReady: "All is well"}[state])
			took = append(took, time.Since(start))
		}
	}
	report(t, "a change is visible", took)
}

// Lists are cut, and the address has the filter and the order.
func testLongLists(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address + "/services")
	tab.Await(".more", "Show 100 more")
	tab.Press(".more a")
	tab.Await("#services", "stack19_app9")
	tab.Type("[name=q]", "K07_APP\r")
	tab.Await("#services tbody tr:first-child", "stack07_app0")
	if got := Eval[string](tab, "location.search"); got != "?q=K07_APP" || len(tab.Rows("#services", 0)) != 10 {
		t.Errorf("%d services at %s", len(tab.Rows("#services", 0)), got)
	}
	tab.Type("[name=q]", "nothing\r")
	tab.Await("#list", "No service matches")
	tab.Open(s.address + "/services/nothing")
	tab.Await("main", `no service is called "nothing"`)
	tab.Open(s.address + "/services/stack03_app4?span=7d&sort=cpu")
	tab.Await(".charts", "peak")
	tab.Examine("large-service")
}

// Changes take neither the focus nor what was typed.
func testKeyboard(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address + "/nodes")
	tab.Await("#nodes", "n49")
	tab.Keys("\t\r\tn2") // past the header, into the filter
	s.setState(t, 3, api.NodeDown)
	tab.Await("#node-node03", "down")
	s.setState(t, 3, api.NodeReady)
	tab.Keys("1\r")
	tab.Await("#nodes tbody tr:first-child", "n21")
	tab.Press("#nodes tbody a")
	tab.Await("h1", "n21")
	if got := Eval[string](tab, "location.pathname + ' ' + document.activeElement.id"); got != "/nodes/n21 view" {
		t.Errorf("address and focus: %s", got)
	}
	Eval[bool](tab, "history.back(), true")
	tab.Await("h1", "Nodes")
	if diff := cmp.Diff([]string{"n21"}, tab.Rows("#nodes", 0)); diff != "" {
		t.Errorf("after going back (-want +got):\n%s", diff)
	}
}

// A new event moves the others down, and the focus stays with its event.
func testNewEvent(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address + "/events?kind=node")
	s.setState(t, 4, api.NodeDown)
	tab.Await("#list li:first-child", "n04 down")
	Eval[bool](tab, "document.querySelector('#list li a').focus(), true")
	s.setState(t, 4, api.NodeReady)
	tab.Await("#list li:first-child", "n04 ready")
	if got := tab.Texts("li:focus-within > span"); !slices.Equal(got, []string{"n04 down"}) {
		t.Errorf("the focus is in %q", got)
	}
}

// On the next day times get their date, also in a view that has not changed.
func testMidnight(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address + "/events?q=n04")
	tab.Await("#list", "n04 ready")
	month := Eval[string](tab, `Date = class extends Date { constructor(at = Date.now() + 48 * 3600e3) { super(at); } },
		new Date(document.querySelector('time').dateTime).toLocaleString(undefined, {month: 'short'})`)
	tab.Await("time", month)
}

// A browser that has fallen behind a log adds all waiting lines in one step. The test hands the page such a backlog.
func testLogBacklog(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address + "/nodes")
	tab.Await("#view", "n04")
	backlog := `{"title": "a log", "view": "<div id='log'></div>"}` + "\n"
	var want []string
	for i := range 100 {
		want = append(want, fmt.Sprint("line ", i))
		backlog += fmt.Sprintf(`{"lines": "<div>%s</div>"}`+"\n", want[i])
	}
	Eval[bool](tab, `window.steps = 0,
		new MutationObserver(all => steps += all.filter(change => change.target.id === 'log').length).observe(document.body, {childList: true, subtree: true}),
		window.backlog = [new ReadableStream({start: stream => stream.enqueue(new TextEncoder().encode(%s))})],
		fetch = async () => new Response(backlog.pop()), true`, backlog)
	tab.Press("#live")
	tab.Press("#live")
	tab.Await("#log", "line 99")
	if got := tab.Texts("#log div"); !slices.Equal(got, want) {
		t.Errorf("the log has %q", got)
	}
	if steps := Eval[int](tab, "steps"); steps != 1 {
		t.Errorf("the lines were added in %d steps, want 1", steps)
	}
}

// Every view of rare objects appears.
func testOddStates(t *testing.T, s *simulated, tab *Tab) {
	s.commit(t, func(snap *api.Snapshot) (changes []api.Change) {
		for _, spec := range []api.ServiceSpec{
			{Name: "global", Mode: api.ModeGlobal}, {Name: "job", Mode: api.ModeReplicatedJob, Replicas: 2}, {Name: "global.job", Mode: api.ModeGlobalJob},
			{Name: "run", Mode: api.ModeReplicatedJob, Replicas: 1, Task: api.TaskSpec{Attended: &api.Attended{}}},
		} {
			svc := &api.Service{ID: api.ServiceID("odd-" + spec.Name), Spec: spec}
			task := &api.Task{ID: api.TaskID("of-" + spec.Name), ServiceID: svc.ID, ServiceName: spec.Name, Spec: spec.Task, Slot: min(spec.Replicas, 1), NodeID: "bare", Desired: api.DesiredRun}
			if task.Status.State = api.TaskRunning; spec.Name == "job" {
				task.NodeID, task.Status.State = "", api.TaskPending
			}
			changes = append(changes, api.Change{Service: svc}, api.Change{Task: task})
		}
		bare := &api.Node{ID: "bare", Hostname: "bare", Role: api.RoleWorker, State: api.NodeDown} // has never reported
		return append(changes, api.Change{Node: bare}, api.Change{Service: snap.Services["service1"], Delete: true}, api.Change{Node: snap.Nodes[nodeID(49)], Delete: true})
	})
	for path, heading := range map[string]string{
		"/services/global": "global", "/services/job": "job", "/services/global.job": "global.job", "/services/run": "run", "/nodes/bare": "bare",
		"/tasks/of-global": "global.bare", "/tasks/of-job": "job.1", "/tasks/of-global.job": "global.job.bare", "/tasks/of-run": "run.1",
		"/services/stack00_app1": "Not found", "/tasks/task0010": "stack00_app1.1", "/tasks/task0049": "stack00_app4.10", // of a removed service and node
	} {
		tab.Open(s.address + path)
		tab.Await("h1", heading)
	}
}

// Long names wrap at their separators.
func testLongNames(t *testing.T, s *simulated, tab *Tab) {
	const name = "monitoring_prometheus-alertmanager"
	s.commit(t, func(*api.Snapshot) []api.Change {
		spec := api.TaskSpec{Image: "registry.example.com/observability/alertmanager@sha256:" + strings.Repeat("0123456789abcdef", 4)}
		return []api.Change{
			{Service: &api.Service{ID: "long", Spec: api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 1, Task: spec}}},
			{Task: &api.Task{ID: "of-long", ServiceID: "long", ServiceName: name, Spec: spec, Slot: 1, NodeID: nodeID(2), Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}},
		}
	})
	for view, path := range map[string]string{"services": "/services?q=monitoring", "service": "/services/" + name} {
		tab.Open(s.address + path)
		tab.Await("tbody th", name)
		tab.Examine("long-names-" + view)
	}
}

// More problems leave the other lists of the first screen short.
func testManyProblems(t *testing.T, s *simulated, tab *Tab) {
	for i := range 10 {
		s.setState(t, 30+i, api.NodeDown)
	}
	tab.Open(s.address)
	tab.Press("#problems .more a")
	tab.Await("#problems", "n39 down")
	if rows := tab.Rows("#services", 0); len(rows) != 8 {
		t.Errorf("%d busiest services", len(rows))
	}
}

// Texts of users and containers appear as they are, and create no elements.
func testTexts(t *testing.T, s *simulated, tab *Tab) {
	const text, shown = `"><img src=x onerror=alert(1)></span>` + "\u202e\x1b[2J", `"><img src=x onerror=alert(1)></span>\u202e\u001b[2J`
	s.commit(t, func(snap *api.Snapshot) []api.Change {
		node, svc, task := *snap.Nodes[nodeID(1)], *snap.Services["service0"], *snap.Tasks["task0001"]
		node.Labels, node.Info.Kernel, svc.Spec.Task.Image = map[string]string{text: text}, text, text
		task.Status = api.TaskStatus{State: api.TaskFailed, Message: text}
		task.Note(time.Now(), text)
		return []api.Change{{Node: &node}, {Service: &svc}, {Task: &task}}
	})
	for _, path := range []string{"/", "/services", "/services/stack00_app0", "/nodes/n01", "/tasks/task0001", "/events"} {
		tab.Open(s.address + path)
		tab.Await("main", shown)
		if images := tab.Texts("img"); len(images) > 0 {
			t.Errorf("%s has %d images", path, len(images))
		}
	}
}
