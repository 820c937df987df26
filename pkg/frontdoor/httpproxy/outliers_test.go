package httpproxy

import (
	"cmp"
	"context"
	"io"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

func serverError(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusInternalServerError)
}

// A task that fails at once has no open requests. That must not win it more than its third of the requests, even
// if it may not be ejected.
func TestFailingTaskAttractsNoRequests(t *testing.T) {
	for _, status := range []int{http.StatusInternalServerError, http.StatusTooManyRequests} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			t.Parallel()
			testFailingTask(t, status)
		})
	}
}

func testFailingTask(t *testing.T, status int) {
	var failed atomic.Int64
	works := func(http.ResponseWriter, *http.Request) { time.Sleep(20 * time.Millisecond) }
	fails := func(w http.ResponseWriter, _ *http.Request) {
		failed.Add(1)
		w.WriteHeader(status)
	}
	plan := planFor(task(t, "t1", works), task(t, "t2", works), task(t, "t3", fails))
	plan.Services[0].KeepOutliers = true
	f := start(t)
	f.apply(plan)
	client := f.client()
	const clients, each = 10, 150 // the limit is five standard deviations above a third
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for range each {
				resp, err := client.Get("https://example.com/")
				if err != nil {
					t.Error(err)
					return
				}
				resp.Body.Close()
			}
		})
	}
	all.Wait()
	if got := failed.Load(); got > clients*each*2/5 {
		t.Errorf("one failing task of three got %d of %d requests", got, clients*each)
	}
}

// rounds sends requests through a front door that does not run, and ends each round by a clock of its own.
type rounds struct {
	*Door
	t   *testing.T
	now time.Time
}

func newRounds(t *testing.T, plan *api.DoorPlan) *rounds {
	r := &rounds{Door: New(Config{}), t: t, now: time.Now()}
	if err := r.Apply(t.Context(), plan); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *rounds) pool() *pool { return r.pools[poolOf(&r.plan.Routes[0])] }

// run sends 30 requests in each of some rounds, and returns how many each task has got.
func (r *rounds) run(count int, path string, sticky api.TaskID) map[api.TaskID]int {
	got := make(map[api.TaskID]int)
	for range count {
		for range 30 {
			got[r.request(path, sticky)]++
		}
		r.endRound()
	}
	return got
}

// request returns the task that has got the request.
func (r *rounds) request(path string, sticky api.TaskID) api.TaskID {
	return r.requestWith(r.t.Context(), path, sticky, time.Now().Add(time.Hour)) // each answer is prompt
}

func (r *rounds) requestWith(ctx context.Context, path string, sticky api.TaskID, began time.Time) api.TaskID {
	c := &call{sticky: sticky}
	defer c.use(nil)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://example.com"+path, nil)
	if err == nil {
		err = r.pool().acquire(req.Context(), c, 0)
	}
	if err != nil {
		r.t.Error(err)
		return ""
	}
	if response, _, err := c.attempt(req, began); err == nil {
		bodyOf(r.t, response)
	}
	return c.target.task
}

func (r *rounds) endRound() {
	r.now = r.now.Add(loadbalancer.Round)
	r.judgeRound(r.now)
}

func brokenURL(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/broken" {
		serverError(w, r)
	}
}

// The local task gets all requests while it is idle, except those that follow an error. These are often repeats.
func TestRepeatedErrorsDoNotEjectTheRemoteTask(t *testing.T) {
	local := task(t, "local", brokenURL)
	local.Here = true
	r := newRounds(t, planFor(local, task(t, "remote", brokenURL)))
	for range 60 {
		for _, path := range slices.Concat(slices.Repeat([]string{"/"}, 20), slices.Repeat([]string{"/broken"}, 4)) {
			r.request(path, "")
		}
		r.endRound()
	}
	if e := r.Ejections(); len(e.Totals) > 0 {
		t.Errorf("the front door reports %+v", e)
	}
}

func TestEjection(t *testing.T) {
	crashes := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	grpc := func(code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Grpc-Status", code) }
	}
	for name, test := range map[string]struct {
		third   http.HandlerFunc
		change  func(*api.DoorService)
		path    string
		sticky  api.TaskID
		ejected bool
	}{
		"it answers 500":           {third: serverError, ejected: true},
		"it ends connections":      {third: crashes, ejected: true},
		"gRPC: it is unavailable":  {third: grpc("14"), ejected: true},
		"gRPC: not found":          {third: grpc("5")},
		"it answers 404":           {third: http.NotFound},
		"a URL always fails":       {third: brokenURL, path: "/broken"},
		"a client aims at it":      {third: brokenURL, path: "/broken", sticky: "t3"},
		"ejections are turned off": {third: serverError, change: func(s *api.DoorService) { s.KeepOutliers = true }},
		"it is a canary":           {third: serverError, change: func(s *api.DoorService) { s.Backends[2].Percent = 30 }},
		"its update is judged":     {third: serverError, change: func(s *api.DoorService) { s.Backends[2].OnTrial = true }},
	} {
		t.Run(name, func(t *testing.T) {
			plan := planFor(task(t, "t1", brokenURL), task(t, "t2", brokenURL), task(t, "t3", test.third))
			if test.change != nil {
				test.change(&plan.Services[0])
			}
			r := newRounds(t, plan)
			for range 4 {
				r.run(1, "/", "")
				r.run(2, cmp.Or(test.path, "/"), test.sticky)
			}
			if got := r.run(5, "/", "")["t3"]; (got == 0) != test.ejected {
				t.Errorf("the task got %d of 150 requests", got)
			}
			if e := r.Ejections(); (len(e.Now) == 1 && e.Now[0].Task == "t3" && e.Totals["web"] == 1) != test.ejected {
				t.Errorf("the front door reports %+v", e)
			}
		})
	}
}

// Clients with a cookie leave a task on which they all give up. One that only waits for slow answers keeps its task.
func TestStickyClientsLeaveATaskThatHangs(t *testing.T) {
	for _, givesUp := range []bool{true, false} {
		arrived, release := make(chan struct{}), make(chan struct{})
		silent := func(http.ResponseWriter, *http.Request) {
			arrived <- struct{}{}
			<-release
		}
		r := newRounds(t, planFor(task(t, "t1", named("t1")), task(t, "silent", silent)))
		var waiting sync.WaitGroup
		for range 20 {
			if len(r.Ejections().Now) > 0 {
				break
			}
			for range 3 {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				waiting.Go(func() { r.requestWith(ctx, "/", "silent", time.Now().Add(-time.Minute)) })
				if <-arrived; givesUp {
					cancel()
					waiting.Wait()
				}
			}
			r.run(1, "/", "t1")
		}
		close(release)
		waiting.Wait()
		if e := r.Ejections(); (len(e.Now) == 1) != givesUp {
			t.Errorf("clients give up: %t; the front door reports %+v", givesUp, e)
		}
	}
}

// pickedShares returns each task's part of many requests, of which some stay open.
func pickedShares(p *pool, open int) map[api.TaskID]float64 {
	const requests = 100_000
	got := make(map[api.TaskID]float64)
	var running []*target
	for range requests {
		t := p.members.Load().pick("", nil)
		got[t.task] += 1.0 / requests
		t.open.Add(1)
		if running = append(running, t); len(running) > open {
			running[0].open.Add(-1)
			running = running[1:]
		}
	}
	for _, t := range running {
		t.open.Add(-1)
	}
	return got
}

func TestWeights(t *testing.T) {
	p, addr := newPool(poolKey{port: 80}), netip.MustParseAddr("127.0.0.1")
	p.update(api.DoorService{Backends: []api.DoorBackend{{Task: "large", Addr: addr, Weight: 4}, {Task: "here", Addr: addr, Here: true, Weight: 1}, {Task: "old", Addr: addr}}})
	for _, open := range []int{0, 3, 100} {
		if got := pickedShares(p, open)["large"]; math.Abs(got-4.0/6) > 0.08 { // idle tasks win some more
			t.Errorf("with %d open requests, a weight of 4 beside two of 1 gets %.2f", open, got)
		}
	}
}

func TestSlowStart(t *testing.T) {
	p, addr := newPool(poolKey{port: 80}), netip.MustParseAddr("127.0.0.1")
	service := api.DoorService{SlowStart: time.Hour, Backends: []api.DoorBackend{{Task: "old", Addr: addr}}}
	p.update(service)
	service.Backends = append(service.Backends, api.DoorBackend{Task: "new", Addr: addr})
	p.update(service)
	for after, want := range []float64{0.1 / 1.1, 0.5 / 1.5, 0.5} {
		p.judgeRound(nil, time.Now().Add(time.Duration(after)*30*time.Minute))
		if got := pickedShares(p, 0)["new"]; math.Abs(got-want) > 0.02 {
			t.Errorf("after %d half hours, the new task gets %.2f, want %.2f", after, got, want)
		}
	}
}

func TestBadPathsExpire(t *testing.T) {
	near, far := task(t, "near", named("near")), task(t, "far", named("far"))
	far.Node = "n2"
	r := newRounds(t, planFor(near, far))
	r.SetPaths(map[api.NodeID]loadbalancer.Path{"n2": loadbalancer.PathLossy})
	r.judgeRound(r.now)
	if got := r.run(1, "/", "far"); got["far"] > 0 {
		t.Errorf("the task behind a lossy path gets requests: %v", got)
	}
	r.judgeRound(time.Now().Add(pathsLife))
	if got := pickedShares(r.pool(), 0); got["far"] < 0.4 {
		t.Errorf("without news from the daemon, the shares are %v", got)
	}
}

// The daemon tells the front door about paths, and learns about ejections.
func TestOutliersPassTheSocket(t *testing.T) {
	f := follow(t)
	far := task(t, "far", named("far"))
	far.Node = "n2"
	plan := planFor(task(t, "t1", named("t1")), task(t, "t2", named("t2")), task(t, "t3", named("t3")), task(t, "bad", serverError), far)
	plan.Routes[0].Plain = true
	f.apply(t, plan)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	sinceFar := 0
	done := wait.Poll(ctx, time.Millisecond, func() bool {
		f.keeper.SetPaths(map[api.NodeID]loadbalancer.Path{"n2": loadbalancer.PathSilent})
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+f.addr, nil)
		req.Host = "example.com"
		if resp, err := http.DefaultClient.Do(req); err == nil {
			body, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if sinceFar++; string(body) == "far" {
				sinceFar = 0
			}
		}
		now := f.keeper.Ejections().Now
		return sinceFar > 100 && len(now) == 1 && now[0].Task == "bad" && now[0].Requests
	})
	if !done {
		t.Errorf("%d requests since the last to the silent node, and the daemon knows %+v", sinceFar, f.keeper.Ejections())
	}
	http.DefaultClient.CloseIdleConnections()
}
