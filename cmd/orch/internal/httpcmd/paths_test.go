package httpcmd_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// serveRequests answers for a.example, which two services share. One of them also has b.example.
func serveRequests(t *testing.T) (host string) {
	var log []api.DoorRequest
	add := func(service, host, method, path string, status int, seconds float64) {
		log = append(log, api.DoorRequest{Service: service, Host: host, Method: method, Path: path, Status: status, Duration: seconds})
	}
	for i := range 40 {
		add("web", "a.example", "GET", fmt.Sprintf("/orders/%d/items/0190a5c2-7b1e-4c3a-9d2f-%012x", i, i), 200, float64(i+1)/1000)
		add("web", "a.example", "GET", "/products/chair-"+strings.Repeat("x", i), 200, 0.003)
		add("web", "a.example", "GET", "/products/search", 200, 0.002)
		add("web", "a.example", "GET", "/wp-"+strings.Repeat("x", i), 404, 0.001)
	}
	add("web", "A.example:443", "POST", "/checkout", 502, 0.01)
	add("web", "a.example", "POST", "/checkout", 200, 0.02)
	add("api", "a.example", "GET", "/api/v2/report", 200, 1.3)
	add("web", "a.example", "GET", "/socket", 101, 600)
	add("web", "b.example", "GET", "/other", 500, 9)
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallRoutes, func(context.Context, *api.RoutesRequest) (*api.RouteList, error) {
		return &api.RouteList{Routes: []api.RouteEntry{
			{Host: "a.example", Service: "web"}, {Host: "a.example", Path: "/api", Service: "api"}, {Host: "a.example", Path: "/x", Service: "web"},
		}}, nil
	})
	rpc.ServeStream(mux, api.CallServiceLogs, func(_ context.Context, req *api.ServiceLogsRequest, send func(*api.LogChunk) error) error {
		for _, r := range log {
			if r.Service == req.Service && req.Access {
				_ = send(&api.LogChunk{TaskID: "door", Data: []byte(jsonOf(t, r) + "\n")}) // the last one returns the error
			}
		}
		return send(&api.LogChunk{Task: "orch-http", Node: "n2", Stderr: true, Notice: true, Data: []byte("node n2 is down\n")})
	})
	return "unix://" + clitest.ServeLocal(t, mux)
}

func TestPaths(t *testing.T) {
	host := serveRequests(t)
	paths := func(line string) (stdout, stderr string, status int) {
		return orch.Run(t, t.Context(), append([]string{"--host", host, "http", "paths"}, strings.Fields(line)...)...)
	}
	const want = `METHOD   PATH                REQUESTS   5XX         P50      P95      MAX
POST     /checkout           2          1 (50.0%)   10 ms    20 ms    20 ms
GET      /api/v2/report      1          0           1.3 s    1.3 s    1.3 s
GET      /orders/*/items/*   40         0           20 ms    38 ms    40 ms
GET      /products/*         40         0           3.0 ms   3.0 ms   3.0 ms
GET      /products/search    40         0           2.0 ms   2.0 ms   2.0 ms
*        (not found)         40         0           1.0 ms   1.0 ms   1.0 ms
`
	stdout, stderr, status := paths("a.example")
	if diff := cmp.Diff(want, stdout); diff != "" || status != 0 || stderr != "orch-http@n2 | node n2 is down\n" {
		t.Errorf("status %d, %s (-want +got):\n%s", status, stderr, diff)
	}
	if stdout, _, _ := paths("--sort p95 --top 1 -q a.example"); stdout != "/api/v2/report\n" {
		t.Errorf("the slowest: %q", stdout)
	}
	for line, cause := range map[string]string{
		"c.example": "no service has the host name", "--sort size a.example": "give 5xx, p95 or requests",
		"--until 2h a.example": "--since 1h is not before", "--top -1 a.example": "a number of rows",
	} {
		if _, stderr, status := paths(line); status == 0 || !strings.Contains(stderr, cause) {
			t.Errorf("%s: status %d, %s", line, status, stderr)
		}
	}
}
