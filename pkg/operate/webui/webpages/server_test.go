package webpages

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/rpc"
)

// tests/chromium and tests/e2e test the views in a browser.

func TestAccess(t *testing.T) {
	session := NewLoopback(Visitor{Role: api.UserViewer})
	var refused []string
	record := func(by api.Author, action, _ string) { refused = append(refused, by.String()+" "+action) }
	handler := (&Server{Sessions: session, Log: slog.New(slog.DiscardHandler), Refused: record}).handler() // no request may reach a manager
	for _, c := range []struct {
		method, path, token, body string
		want                      int
	}{
		{"GET", "/services/web", "", "", http.StatusOK},
		{"GET", "/api/view/", "", "", http.StatusUnauthorized},
		{"GET", "/api/view/logs?of=web", "wrong", "", http.StatusUnauthorized},
		{"GET", "/api/view/", session.OpenCode, "", http.StatusUnauthorized},
		{"POST", "/api/services/web/restart", "", "", http.StatusUnauthorized},
		{"POST", "/api/services/web/restart", session.Code, "", http.StatusForbidden},
		{"POST", "/api/nodes/n1/drain", session.Code, "", http.StatusForbidden},
		{"POST", "/api/releases/shop/1/rollback", session.Code, "", http.StatusForbidden},
		{"GET", "/api/services/web/restart", session.Code, "", http.StatusOK}, // only the shell
		{"POST", "/api/sign-in", "", "code=", http.StatusForbidden},
		{"POST", "/api/sign-in", "", "code=" + session.OpenCode, http.StatusOK},
		{"POST", "/api/sign-in", "", "code=" + session.OpenCode, http.StatusForbidden},
		{"POST", "/api/sign-in", "", "code=" + session.Code, http.StatusOK},
	} {
		r, w := httptest.NewRequest(c.method, c.path, strings.NewReader(c.body)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+c.token)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if handler.ServeHTTP(w, r); w.Code != c.want {
			t.Errorf("%s %s %s: status %d, want %d", c.method, c.path, c.body, w.Code, c.want)
		}
	}
	// The first view without a token is no refusal, and Sessions records the attempts to sign in.
	want := strings.Repeat("web UI@192.0.2.1 UISession,", 3) + strings.Repeat("web UI@192.0.2.1 UIAction,", 3)
	if got := strings.Join(refused, ",") + ","; got != want {
		t.Errorf("the audit trail gets %s, want %s", got, want)
	}
}

// A view does not wait for slow nodes. It gets their answer later, and shares it with other views.
func TestSlowAnswer(t *testing.T) {
	mux, release, calls := rpc.NewMux(), make(chan struct{}), 0
	rpc.Serve(mux, api.CallUsage, func(context.Context, *api.UsageRequest) (*api.ClusterUsage, error) {
		calls++
		<-release
		return &api.ClusterUsage{Nodes: []api.NodeUsage{{Name: "n1"}}}, nil
	})
	v := &visit{ctx: rpc.WithCaller(t.Context(), rpc.Caller{Local: true}), client: rpc.NewHandlerClient(mux), recent: &recent{}}
	if _, err := lately(v, api.CallUsage, &api.UsageRequest{}, time.Hour); err != errPending || !v.incomplete {
		t.Errorf("before the answer: %v", err)
	}
	close(release)
	v.deadline = time.Now().Add(time.Minute)
	for range 2 {
		if usage, err := lately(v, api.CallUsage, &api.UsageRequest{}, time.Hour); err != nil || len(usage.Nodes) != 1 || calls != 1 {
			t.Errorf("after %d calls: %+v, %v", calls, usage, err)
		}
	}
}

// Until the services and the tasks are known, the network's view does not take them for the outside.
func TestNetworkWaitsForNames(t *testing.T) {
	mux, release := rpc.NewMux(), make(chan struct{})
	task := netip.MustParseAddrPort("10.128.0.7:40000")
	rpc.Serve(mux, api.CallNetCalls, func(context.Context, *api.StackRequest) (*api.NetCalls, error) {
		return &api.NetCalls{Calls: []api.NetCall{{From: "web", To: api.Target{Host: "db"}}}}, nil
	})
	rpc.Serve(mux, api.CallAskFlows, func(context.Context, *api.Ask[api.NetFlowsRequest]) (*api.Answers[api.NetFlows], error) {
		flows := &api.NetFlows{Flows: []api.NetFlow{{Client: task, Service: "db", Ingress: true}}}
		return &api.Answers[api.NetFlows]{Nodes: []api.Answer[api.NetFlows]{{Answer: flows}}}, nil
	})
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
		<-release
		return &api.ServiceList{Services: []api.ServiceEntry{
			{Service: api.Service{Spec: api.ServiceSpec{Name: "web"}}}, {Service: api.Service{Spec: api.ServiceSpec{Name: "db"}}},
		}}, nil
	})
	rpc.Serve(mux, api.CallTasks, func(context.Context, *api.TasksRequest) (*api.TaskList, error) {
		<-release
		return &api.TaskList{Tasks: []api.TaskEntry{{Task: api.Task{ServiceName: "web", Endpoint: api.Endpoint{Addr: task.Addr()}}}}}, nil
	})
	v := &visit{ctx: rpc.WithCaller(t.Context(), rpc.Caller{Local: true}), client: rpc.NewHandlerClient(mux), recent: &recent{}, deadline: time.Now().Add(time.Minute)}
	_, errCalls := lately(v, api.CallNetCalls, &api.StackRequest{}, slowAge)
	_, errFlows := lately(v, api.CallAskFlows, &api.Ask[api.NetFlowsRequest]{}, slowAge)
	if err := errors.Join(errCalls, errFlows); err != nil {
		t.Fatal(err)
	}
	v.deadline = time.Time{}
	flows := v.talks()
	if m := v.callMap(flows); len(flows.Pairs)+len(m.Boxes) > 0 || flows.Err != errPending || m.Err != errPending {
		t.Errorf("before the names: %d pairs and %d boxes; %v; %v", len(flows.Pairs), len(m.Boxes), flows.Err, m.Err)
	}
	close(release)
	v.deadline = time.Now().Add(time.Minute)
	if m := v.callMap(v.talks()); len(m.Arrows) != 1 || !m.Arrows[0].From.Service || !m.Arrows[0].To.Service {
		t.Errorf("with the names: %+v", m)
	}

	v.Found = []api.Problem{
		{Kind: api.KindService, Name: "web", Code: api.ProblemReplicaEjected, Why: "<web.2> gets no new clients"},
		{Kind: api.KindNode, Name: "n2", Code: api.ProblemPathBroken, Why: "probes are lost"},
		{Kind: api.KindNode, Name: "n3", Code: api.ProblemTableFull, Why: "a table fills"},
	}
	_, v.Data, _ = networkView(v)
	page, err := execute("network", v)
	for text, want := range map[string]bool{
		`class="ejected"`: true, "web</a>: &lt;web.2&gt; gets no new clients": true, "n2</a>: probes are lost": true, "a table fills": false,
	} {
		if strings.Contains(page, text) != want {
			t.Errorf("has the map %q? want %t: %v\n%s", text, want, err, page)
		}
	}
}

func TestLines(t *testing.T) {
	var got []string
	split := &lineSplitter{search: searchFor(" É. "), begun: make(map[lineSource]*api.LogChunk), each: func(line logLine) {
		text := line.Task + ":"
		for _, part := range line.Parts {
			text += "|" + part.Text
		}
		got = append(got, text)
	}}
	long := "é." + strings.Repeat("x", maxLine)
	for _, chunk := range [][2]string{
		{"a", "éx\ncaf\xc3"}, {"b", "\x1b[31mÉ.\x1b[0m\x1b[2J\r\n"}, {"a", "\xa9. é.\n"}, {"b", long}, {"b", long + "\né. no end"},
	} {
		split.add(&api.LogChunk{Task: chunk[0], TaskID: api.TaskID(chunk[0]), Data: []byte(chunk[1])})
	}
	split.flush()
	want := []string{`b:||É.|\u001b[2J`, "a:|caf|é.| |é.|", "b:||é.|" + long[3:maxLine] + "…", "b:||é.| no end"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// The commands in a problem's advice are marked as code, and users' names in it stay text.
func TestAdvice(t *testing.T) {
	got, err := execute("advice", "run `orch volume backup <b>` now")
	if want := "run <code>orch volume backup &lt;b&gt;</code> now"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// The web UI serves no manual, so a page in a problem's advice is no link.
func TestAdviceNamesAPage(t *testing.T) {
	got, err := execute("advice", "see "+manual.OnCall.String())
	if want := "see docs/on-call.md in orch&#39;s source"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestVolumePageShowsWhatBackupsLack(t *testing.T) {
	backups := []api.VolumeBackup{{ID: "b", VolumeEmpty: true}, {ID: "a", Bytes: 5, LastWithFiles: true, Warning: "a changed name"}}
	got, err := execute("volume", map[string]any{"Data": map[string]any{
		"Name": "db", "Backups": table[api.VolumeBackup]{Rows: backups},
		"Copies": []volumeRow{{VolumeEntry: api.VolumeEntry{Name: "db", BackupEmpty: true, BackupWarning: "a changed link"}}},
	}})
	for _, want := range []string{"no files", "kept until files return", "a changed name", `empty</span><span class="note">a changed link`} {
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestVolumeTableShowsMirrors(t *testing.T) {
	second := api.VolumeEntry{Name: "db", Node: "n2", State: api.CopyJoining, Bytes: -1, Mirror: "second copy, 40% filled"}
	got, err := execute("volume table", []volumeRow{{second, volumeHealth(&second)}})
	for _, want := range []string{`<span class="note">second copy, 40% filled</span>`, `<span class="state ` + string(busy) + `">joining</span>`} {
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestVolumeTableCallsNoCopyLostWhileItsNodeIsDown(t *testing.T) {
	away := api.VolumeEntry{Name: "db", Node: "n2", State: api.CopyLost, NodeDown: true, Bytes: -1}
	got, err := execute("volume table", []volumeRow{{away, volumeHealth(&away)}})
	if err != nil || !strings.Contains(got, "its node is down") || strings.Contains(got, "lost") {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestMarks(t *testing.T) {
	if parts := searchFor("x")(strings.Repeat("x", maxLine)); len(parts) != 2*maxMarks+1 || len(parts[2*maxMarks].Text) != maxLine-maxMarks {
		t.Errorf("a line has %d parts", len(parts))
	}
}

// A chart has a gap where nothing was measured, and no present value after its last one.
func TestChart(t *testing.T) {
	from := time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)
	point := func(minute int, cpu float64) api.Point {
		return api.Point{At: from.Add(time.Duration(minute) * time.Minute), Usage: api.Usage{CPU: cpu}}
	}
	points := []api.Point{point(0, 0), point(1, 2), point(5, 1)}
	want := chart{
		Title: "CPU cores", Mean: "1.00", Peak: "2.00", PeakAt: points[1].At,
		Line: "M0 98.0 100 6.0 h0M500 52.0 h0", Area: "M0 100 0 98.0 100 6.0 V100ZM500 100 500 52.0 V100Z",
	}
	axis := timeAxis{from, 10 * time.Minute, time.Minute}
	if diff := cmp.Diff(want, cpuFigure.draw(points, axis)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if last := cpuFigure.draw(append(points, point(9, 0.5)), axis).Last; last != "0.50" {
		t.Errorf("present value %q", last)
	}
	if diff := cmp.Diff(chart{Title: "Handshake"}, handshakeFigure.draw(points, axis)); diff != "" {
		t.Errorf("without handshakes (-want +got):\n%s", diff)
	}
}

// The limit of a service follows its number of tasks, and fits on the scale.
func TestChartLimit(t *testing.T) {
	from := time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)
	points := []api.Point{{At: from, Usage: api.Usage{CPU: 1}, Tasks: 2}, {At: from.Add(time.Minute), Usage: api.Usage{CPU: 1}, Tasks: 4}}
	cpu := serviceFigures(&api.ServiceSpec{Task: api.TaskSpec{Limits: api.Resources{NanoCPUs: 1e9}}})[0]
	want := chart{
		Title: "CPU cores", Mean: "1.00", Peak: "1.00", PeakAt: points[1].At, Line: "M0 75.0 100 75.0 h0", Area: "M0 100 0 75.0 100 75.0 V100Z",
		Limit: "4.00", LimitLine: "M0 52.0 100 6.0 h0",
	}
	if diff := cmp.Diff(want, cpu.draw(points, timeAxis{from, 10 * time.Minute, time.Minute})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// The mean share of 5xx is that of all requests: quiet minutes count little.
func TestChartOfErrors(t *testing.T) {
	points := []api.Point{{Usage: api.Usage{Requests: 1, Errors: 1}}, {}, {Usage: api.Usage{Requests: 99}}}
	if c := errorsFigure.draw(points, timeAxis{length: time.Hour}); c.Mean != "1.0%" || c.Peak != "100%" {
		t.Errorf("mean %s, peak %s", c.Mean, c.Peak)
	}
}
