package dockerapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

// newerEngine accepts the API versions 1.44 to 1.52, answers from a table, and records the requests.
type newerEngine struct {
	*httptest.Server
	mu    sync.Mutex
	asked []string
}

const (
	webTask      = "web1web1web1xxxxxxxxxxxxx"
	webContainer = `"Mounts":[{"Source":"/run/hosts"},{"Source":"/srv"}],"Labels":{"role":"task","own":"x"},"HostConfig":{"NetworkMode":"container:net","Future":1}`
)

var engineAnswers = map[string]string{
	"/version": `{"ApiVersion":"1.52","MinAPIVersion":"1.44"}`,
	"/_ping":   "OK",
	"/info":    `{"Containers":3,"Future":1,"Swarm":{"LocalNodeState":"inactive"}}`,
	"/containers/json": `[{"Id":"net","State":"running","Labels":{"role":"sandbox"}},{"Id":"web","State":"running","Future":1,` + webContainer + `},` +
		`{"Id":"plain","State":"exited","NetworkSettings":{"Networks":{"bridge":{"NetworkID":"b1"}}}}]`,
	"/containers/web.1/json": `{"State":{"Running":true},"Future":1,"Config":{"ExposedPorts":{"53/udp":{}},"Labels":{"role":"task"}},"HostConfig":{"Future":1}}`,
	"/containers/web/json":   `{"Name":"/web.1","State":{"Health":{"Status":"starting"}}}`,
	"/containers/web.2/json": `{"State":{"Status":"exited"}}`,
	"/containers/vault/json": `{"Config":{"Env":["A=x=y","B=plain","C=z"],"Labels":{"role":"task","orch.secret-variables":"A C"}}}`,
	"/containers/check/json": `{"State":{"Health":{"Log":[{"ExitCode":1,"Output":"no login with hunter2"}]}},"Config":{"Env":["A=hunter2"],"Labels":{"role":"task","orch.secret-variables":"A"}}}`,
	"/containers/net/json":   `{"Config":{"Labels":{"role":"sandbox"}}}`,
	"/networks":              `[{"Name":"bridge","Scope":"local"},{"Name":"theirs","Scope":"swarm"}]`,
	"/networks/bridge":       `{"Name":"bridge","Id":"b1","Scope":"local"}`,
	"/networks/theirs":       `{"Name":"theirs","Scope":"swarm"}`,
	"/images/built:1/json":   `{"RepoDigests":[]}`,
	"/images/pulled:1/json":  `{"RepoDigests":["pulled@sha256:1"]}`,
	"/events": `{"Type":"container","Action":"start","Actor":{"ID":"net","Attributes":{"role":"sandbox"}},"timeNano":1}
{"Type":"service","Action":"create","Actor":{"ID":"theirs"},"scope":"swarm","timeNano":2}
{"Type":"container","Action":"start","Actor":{"ID":"web","Attributes":{"role":"task"}},"timeNano":3}
{"Type":"image","Action":"pull","Actor":{"ID":"nginx"},"timeNano":4}`,
}

func (e *newerEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	version, route := dialect.SplitPath(r.URL.Path, dialect.Version{Major: 1, Minor: 52})
	if route != "/version" {
		body, _ := io.ReadAll(r.Body)
		e.mu.Lock()
		e.asked = append(e.asked, strings.TrimSpace(r.Method+" "+r.URL.Path+" "+string(body)))
		e.mu.Unlock()
	}
	w.Header().Set("Api-Version", "1.52")
	if answer, known := engineAnswers[route]; version.Minor < 44 || version.Minor > 52 {
		dialect.WriteError(w, api.Errorf(api.CodeInvalid, "the engine refuses %s", version))
	} else if !known {
		dialect.WriteError(w, api.Errorf(api.CodeNotFound, "the engine lacks it"))
	} else {
		io.WriteString(w, answer)
	}
}

func (e *newerEngine) Dial(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", e.Listener.Addr().String())
}

func (*newerEngine) TaskOf(labels map[string]string) (*api.Task, bool) {
	if labels["role"] == "task" {
		return &api.Task{ID: webTask}, false
	}
	return nil, labels["role"] == "sandbox"
}

func (*newerEngine) NamesOf(t *api.Task) (string, string) { return t.Name(), t.ID.Hostname() }

func (*newerEngine) IsTaskFile(path string) bool { return path == "/run/hosts" }

// worker returns the server of a worker that runs one task.
func worker(t testing.TB) (*Server, *newerEngine) {
	e := &newerEngine{}
	e.Server = httptest.NewServer(e)
	t.Cleanup(e.Close)
	view := &api.Snapshot{
		Cluster:  &api.Cluster{ID: "c", Pool: "10.128.0.0/10"},
		Nodes:    map[api.NodeID]*api.Node{"m": {ID: "m", Role: api.RoleManager, Addr: netip.MustParseAddr("192.0.2.1"), APIPort: 2377}},
		Networks: map[api.NetworkID]*api.Network{"n1": {ID: "n1", Name: "shop_default", Stack: "shop"}},
		Services: map[api.ServiceID]*api.Service{"s1": {ID: "s1", Ports: []api.Port{{Published: 8000, Target: 80, Protocol: api.TCP, Host: true}}}},
		Tasks: map[api.TaskID]*api.Task{webTask: {
			ID: webTask, ServiceID: "s1", ServiceName: "web", Stack: "shop", Slot: 1, NodeID: "w", Networks: []api.NetworkID{"n1"},
			Endpoint: api.Endpoint{Addr: netip.MustParseAddr("10.128.0.7")}, Status: api.TaskStatus{State: api.TaskRunning, ContainerID: "web"},
		}, "ended": {ID: "ended", ServiceID: "s1", ServiceName: "web", Slot: 2, NodeID: "w", Status: api.TaskStatus{State: api.TaskComplete}}},
	}
	return NewServer(Config{
		Node: "w", Hostname: "n2", Addr: netip.MustParseAddr("192.0.2.2"), Engine: e,
		View: func() *api.Snapshot { return view }, IsManager: func() bool { return false },
	}), e
}

// send sends METHOD PATH [BODY].
func send(s *Server, request string) *httptest.ResponseRecorder {
	words := append(strings.SplitN(request, " ", 3), "")
	r := httptest.NewRequest(words[0], words[1], strings.NewReader(words[2]))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

func TestSwarmRoutesNeverReachTheEngine(t *testing.T) {
	s, engine := worker(t)
	for route, want := range map[string]string{
		"swarm/init": "already part of a swarm", "swarm/join": "already part of a swarm", "swarm/leave": "orch leave", "swarm/unlock": "not a swarm manager",
		"services/create": "not a swarm manager", "nodes/a%0Ab/update": "not a swarm manager", "secrets/create": "not a swarm manager",
		"configs/create": "not a swarm manager", "tasks": "not a swarm manager",
	} {
		for _, path := range []string{
			"/" + route, "/v1.24/" + route, "/v1.44.0/" + route, "//" + route, "/v1.44//" + route + "/", "/images/../" + route, "/v1.44/./" + route,
			"/" + strings.ReplaceAll(route, "/", "%2F"), fmt.Sprintf("/%%761.44/%%%x%s", route[0], route[1:]), "http://docker/" + route,
		} {
			if w := send(s, "POST "+path+" {}"); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
	}
	if len(engine.asked) > 0 {
		t.Errorf("the engine was asked: %q", engine.asked)
	}
}

func TestRouting(t *testing.T) {
	const onCluster, onBridge = `{"HostConfig":{"NetworkMode":"shop_default"}}`, `{"HostConfig":{"NetworkMode":"bridge"}}`
	for _, tc := range []struct {
		request string
		status  int
		says    string
		asked   []string
	}{
		{"GET /v1.23/nodes", 400, "client version 1.23 is too old. Minimum supported API version is 1.24", nil},
		{"GET /v1.99/info", 400, "client version 1.99 is too new. Maximum supported API version is 1.52", nil},
		{"GET /v1.24/version", 200, "1.52", nil},
		{"GET /v1.24/containers/json", 200, "plain", []string{"GET /v1.44/containers/json"}},
		{"GET /v1.55/networks/bridge", 200, "b1", []string{"GET /v1.52/networks/bridge"}},
		{"GET /v1.24/volumes", 400, "the engine refuses 1.24", []string{"GET /v1.24/volumes"}},
		{"POST /v1.44/containers/web1web1web1/exec {}", 404, "", []string{"POST /v1.44/containers/web.1/exec {}"}},
		{"POST /v1.44/containers/plain/start", 404, "the engine lacks it", []string{"GET /v1.44/containers/plain/json", "POST /v1.44/containers/plain/start"}},
		{"POST /v1.44/containers/web.1/start", 404, "the engine lacks it", []string{"GET /v1.44/containers/web.1/json", "POST /v1.44/containers/web.1/start"}},
		{"POST /v1.44/containers/web.1/restart", 409, "not a swarm manager", []string{"GET /v1.44/containers/web.1/json"}},
		{"POST /v1.44/containers/web.2/start", 409, "`docker service update --force web` on a manager", []string{"GET /v1.44/containers/web.2/json"}},
		{"GET /containers/net/json", 404, "No such container: net", []string{"GET /v1.52/containers/net/json"}},
		{"POST /containers/create " + onBridge, 404, "", []string{"POST /containers/create " + onBridge}},
		{"POST /containers/create " + onCluster, 403, "network shop_default", []string{"GET /v1.52/networks/shop_default"}},
		{"GET /networks/shop_default", 200, `"Containers":{"web":{"Name":"web.1"`, nil},
		{"GET /networks/shop_default?scope=local", 404, "network shop_default not found", []string{"GET /v1.52/networks/shop_default"}},
		{"GET /networks/bridge?scope=swarm", 200, `"Id":"bridge"`, []string{"GET /v1.52/networks/bridge"}},
		{"DELETE /networks/theirs", 404, "network theirs not found", []string{"GET /v1.52/networks/theirs"}},
		{"DELETE /networks/bridge", 200, "", []string{"GET /v1.52/networks/bridge", "DELETE /v1.52/networks/bridge"}},
		{"DELETE /networks/n1", 503, "not a swarm manager", nil},
		{"POST /networks/shop_default/connect {}", 403, "network shop_default", nil},
		{`POST /networks/create {"Name":"a","Driver":"overlay"}`, 503, "not a swarm manager", nil},
		{`POST /networks/create {"Name":"shop_default"}`, 409, "already exists", nil},
		{`POST /networks/create {"Name":"a"}`, 404, "", []string{`POST /v1.52/networks/create {"Name":"a"}`}},
		{"POST /networks/create {", 400, "invalid JSON", nil},
		{"GET /distribution/built:1/json", 404, "never pushed", []string{"GET /v1.52/images/built:1/json"}},
		{"GET /distribution/pulled:1/json", 404, "", []string{"GET /v1.52/images/pulled:1/json", "GET /v1.52/distribution/pulled:1/json"}},
		{"GET /events?since=yesterday", 400, "invalid time", nil},
	} {
		s, engine := worker(t)
		if w := send(s, tc.request); w.Code != tc.status || !strings.Contains(w.Body.String(), tc.says) || len(w.Header()["Api-Version"]) > 1 {
			t.Errorf("%s: %d %v %s", tc.request, w.Code, w.Header(), w.Body)
		}
		if diff := cmp.Diff(tc.asked, engine.asked); diff != "" {
			t.Errorf("%s: the engine was asked (-want +got):\n%s", tc.request, diff)
		}
	}
}

// A worker cannot replace a task, but the restart policy can.
func TestRestartByThePolicy(t *testing.T) {
	s, engine := worker(t)
	s.cfg.View().Services["s1"].Spec.Restart.Condition = api.RestartAny
	if send(s, "POST /containers/web.1/restart"); engine.asked[len(engine.asked)-1] != "POST /v1.52/containers/web.1/restart" {
		t.Errorf("the engine was asked: %q", engine.asked)
	}
}

func TestPingTellsTheRole(t *testing.T) {
	s, _ := worker(t)
	for method, body := range map[string]string{"GET": "OK", "HEAD": ""} {
		if w := send(s, method+" /_ping"); w.Body.String() != body || w.Header().Get("Swarm") != "active/worker" || w.Header().Get("Api-Version") != "1.52" {
			t.Errorf("%s: %v %q", method, w.Header(), w.Body)
		}
	}
}

func TestWithoutAnEngine(t *testing.T) {
	s, engine := worker(t)
	engine.Close()
	for _, path := range []string{"/_ping", "/volumes", "/containers/json", "/events"} {
		if w := send(s, "GET "+path); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "the Docker Engine of this node does not answer") {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

func TestMergedAnswers(t *testing.T) {
	const (
		labels = `"com.docker.stack.namespace":"shop","com.docker.swarm.node.id":"w","com.docker.swarm.service.id":"s1","com.docker.swarm.service.name":"web",
			"com.docker.swarm.task":"","com.docker.swarm.task.id":"` + webTask + `","com.docker.swarm.task.name":"web.1.` + webTask + `","role":"task"`
		networks = `"Networks":{"shop_default":{"NetworkID":"n1","EndpointID":"` + webTask + `","IPAddress":"10.128.0.7","IPPrefixLen":10,"IPAMConfig":{"IPv4Address":"10.128.0.7"},
			"Links":null,"Aliases":null,"DriverOpts":null,"GwPriority":0,"Gateway":"","MacAddress":"","IPv6Gateway":"","GlobalIPv6Address":"","GlobalIPv6PrefixLen":0,"DNSNames":null}}`
	)
	s, _ := worker(t)
	for path, want := range map[string]string{
		"/containers/json?limit=1": `[{"Id":"web","State":"running","Future":1,"Mounts":[{"Source":"/srv"}],"Labels":{"own":"x",` + labels + `},"HostConfig":{"NetworkMode":"default","Future":1},
			"NetworkSettings":{` + networks + `},
			"Ports":[{"IP":"0.0.0.0","PrivatePort":80,"PublicPort":8000,"Type":"tcp"},{"IP":"::","PrivatePort":80,"PublicPort":8000,"Type":"tcp"}]}]`,
		"/containers/web1web1web1/json": `{"State":{"Running":true},"Future":1,"Config":{"Hostname":"web1web1web1","ExposedPorts":{"53/udp":{}},"Labels":{` + labels + `}},
			"HostConfig":{"NetworkMode":"default","Future":1,"PortBindings":{"80/tcp":[{"HostIp":"","HostPort":"8000"}]}},
			"NetworkSettings":{` + strings.Replace(networks, `"Aliases":null`, `"Aliases":["web1web1web1"]`, 1) + `,"Ports":{"53/udp":null,"80/tcp":[{"HostIp":"0.0.0.0","HostPort":"8000"},{"HostIp":"::","HostPort":"8000"}]}}}`,
		"/info": `{"Name":"n2","Future":1,"Containers":2,"ContainersRunning":1,"ContainersPaused":0,"ContainersStopped":1,
			"Swarm":{"NodeID":"w","NodeAddr":"192.0.2.2","LocalNodeState":"active","ControlAvailable":false,"Error":"","RemoteManagers":[{"NodeID":"m","Addr":"192.0.2.1:2377"}]}}`,
		"/events?until=5&filters=" + url.QueryEscape(`{"label":["com.docker.swarm.task"]}`): `{"Type":"container","Action":"start","Actor":{"ID":"web","Attributes":{` + labels + `}},"timeNano":3}`,
	} {
		var wanted, got any
		answer := send(s, "GET "+path).Body.Bytes()
		if err := json.Unmarshal([]byte(want), &wanted); err != nil || json.Unmarshal(answer, &got) != nil {
			t.Fatalf("%s: %v: %s", path, err, answer)
		}
		if diff := cmp.Diff(wanted, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
}

func TestContainerFilters(t *testing.T) {
	s, _ := worker(t)
	for filters, want := range map[string]string{
		`{}`: "web plain",
		`{"label":["com.docker.swarm.service.name=web","own"]}`: "web",
		`{"label":{"com.docker.swarm.service.name=db":true}}`:   "",
		`{"is-task":["false"]}`:                                 "plain",
		`{"network":["shop_default"]}`:                          "web",
		`{"network":["b1","n1"]}`:                               "web plain",
		`{"publish":["7000-8000/tcp"]}`:                         "web",
		`{"publish":["80"]}`:                                    "",
		`{"expose":["80"]}`:                                     "web",
		`{"expose":["80/udp"]}`:                                 "",
	} {
		var list []struct{ ID string }
		if w := send(s, "GET /containers/json?filters="+url.QueryEscape(filters)); json.Unmarshal(w.Body.Bytes(), &list) != nil {
			t.Fatalf("%s: %s", filters, w.Body)
		}
		var ids []string
		for _, c := range list {
			ids = append(ids, c.ID)
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("%s: %q, want %q", filters, got, want)
		}
	}
}

// A Swarm may run beside orch in the same engine.
func TestAnotherSwarmIsHidden(t *testing.T) {
	s, _ := worker(t)
	for path, shown := range map[string]string{"/networks": "shop_default", "/events?until=5": "nginx"} {
		if got := send(s, "GET "+path).Body.String(); strings.Contains(got, "theirs") || strings.Contains(got, "sandbox") || !strings.Contains(got, shown) {
			t.Errorf("%s: %s", path, got)
		}
	}
}

func TestInspectHidesSecretVariables(t *testing.T) {
	s, _ := worker(t)
	if w := send(s, "GET /containers/vault/json"); !strings.Contains(w.Body.String(), `"Env":["A=(hidden)","B=plain","C=(hidden)"]`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestHealthLogHidesSecretVariables(t *testing.T) {
	s, _ := worker(t)
	if w := send(s, "GET /containers/check/json"); !strings.Contains(w.Body.String(), `"Log":[{"ExitCode":1,"Output":"no login with (hidden)"}]`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
