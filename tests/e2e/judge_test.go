package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// testJudge deploys versions that pass their health check and fail their clients. The clients enter at a worker.
func testJudge(t *testing.T, c *cluster) {
	with := func(env ...string) *desk {
		return &desk{cluster: c, dir: "testdata", env: append(env, "IMAGE="+probeImage("v1"))}
	}
	deploy := []string{"deploy", "-c", "judged.yaml", "shop"}
	const untilVerdict = "MONITOR=80s" // a verdict, or the test, ends these updates
	with().do(t, nil, deploy...)
	defer c.run(t, "n1", "stack", "rm", "shop")

	visitor := c.visit(c.addr("n2", 80))
	stop := c.keepCalling(t, func() bool {
		res, err := visitor.Get("http://judged.example.com/whoami")
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	})
	with("VERSION=failing", "STRICT=true", untilVerdict).fail(t, []string{"rolled back", "5xx responses are 100%", "against 0%"}, deploy...)

	// With fail_on_errors: false the update completes with a warning, and the service is broken.
	var waiting sync.WaitGroup
	var output string
	var err error
	waiting.Go(func() { output, err = with("VERSION=failing", untilVerdict).try(t, deploy...) })
	defer waiting.Wait()
	c.awaitTop(t, "the service is broken, and has a verdict", func(r topRow) bool {
		services, err := list[api.ServiceEntry](t.Context(), c, "n1", "stack", "services", "shop")
		return err == nil && services[0].Update.Verdict != nil && r.Errors > 0 && strings.Contains(r.Problem, "got a 5xx response")
	})
	with().fail(t, []string{"got a 5xx response", "orch service logs --access shop_web"}, "doctor")
	with("VERSION=failing").do(t, nil, deploy...)
	if waiting.Wait(); err != nil {
		t.Errorf("deploy: %v\n%s", err, output)
	}
	says(t, output, []string{"service shop_web: the new tasks fail more clients: 5xx responses"})
	with().do(t, nil, deploy...)
	c.awaitTop(t, "the service is mended", func(r topRow) bool { return r.Problem == "" })
	stop()

	// Only the kernel sees the clients of a published port.
	c.keepCalling(t, func() bool {
		_, err := c.outside().whoami(c.addr("n2", 8095))
		return err == nil
	})
	with("PORT=9090", "STRICT=true", untilVerdict).fail(t, []string{"rolled back", "refused or reset connections are"}, deploy...)
}

// keepCalling repeats a call until the test ends or stop is called. It returns when the manager must have counted
// successful calls: the old version's record.
func (c *cluster) keepCalling(t *testing.T, call func() (ok bool)) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	var successes atomic.Int64
	calling.Go(func() {
		for tick := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-tick {
			if call() {
				successes.Add(1)
			}
		}
	})
	stop = func() {
		cancel()
		calling.Wait()
	}
	t.Cleanup(stop)
	await(t, patience, "clients are served", func() error {
		if n := successes.Load(); n < 150 { // longer than a manager's interval
			return fmt.Errorf("%d calls", n)
		}
		return nil
	})
	return stop
}

// awaitTop waits until the row of shop_web has response times and meets a condition.
func (c *cluster) awaitTop(t *testing.T, what string, holds func(topRow) bool) {
	t.Helper()
	await(t, patience, what, func() error {
		rows, err := c.top(t.Context(), "n1")
		if r := rows["shop_web"]; err != nil || r.Median == 0 || r.P99 < r.Median || !holds(r) {
			return errors.Join(err, fmt.Errorf("%+v", r))
		}
		return nil
	})
}
