package httpproxy

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestResponsesByTask(t *testing.T) {
	ctx, hangUp := context.WithCancel(t.Context())
	f := start(t, task(t, "up", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/500":
			w.WriteHeader(http.StatusInternalServerError)
		case "/502":
			panic(http.ErrAbortHandler)
		case "/499":
			hangUp()
			<-r.Context().Done()
		}
	}))
	client := f.client()
	for _, path := range []string{"/", "/500", "/502"} {
		get(t, client, "https://example.com"+path)
	}
	get(t, client, "http://unknown.example/")
	if _, err := client.Do(must(http.NewRequestWithContext(ctx, "GET", "https://example.com/499", nil))); err == nil {
		t.Error("a cancelled request has a response")
	}
	for _, plan := range []*api.DoorPlan{planFor(deadTask(t, "down")), planFor()} {
		f.apply(plan)
		get(t, client, "https://example.com/")
	}
	client.CloseIdleConnections()
	f.stop()
	f.wait()

	type counts struct{ All, Errors, Refused uint64 }
	got := make(map[api.Responder]counts)
	for _, r := range f.responses.take() {
		got[r.Responder] = counts{r.Count(), r.Errors, r.Refused}
	}
	want := map[api.Responder]counts{{Service: "web", Task: "up"}: {4, 2, 0}, {Service: "web", Task: "down"}: {1, 1, 1}, {Service: "web"}: {1, 1, 0}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A task that fails all requests has 100% errors in every report, also in one that is made during a request.
func TestErrorsAreTakenWithTheirResponses(t *testing.T) {
	var r responses
	var counting sync.WaitGroup
	defer counting.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	counting.Go(func() {
		for ctx.Err() == nil {
			r.count(api.Responder{Service: "web", Task: "t1"}, http.StatusInternalServerError, time.Second)
		}
	})
	for reports := 0; reports < 200; {
		for _, got := range r.take() {
			if reports++; got.Errors != got.Count() {
				t.Fatalf("%d errors in %d responses", got.Errors, got.Count())
			}
		}
	}
}

// Counting allocates nothing, and the counters of a task that has gone are removed.
func TestResponsesTakeNoMemory(t *testing.T) {
	var r responses
	task := api.Responder{Service: "web", Task: "t1"}
	if n := testing.AllocsPerRun(100, func() { r.count(task, http.StatusOK, time.Second) }); n > 0 {
		t.Errorf("%v allocations for a response", n)
	}
	for range idleTakes + 1 {
		r.take()
	}
	if _, left := r.tasks.Load(task); left {
		t.Error("the counters are still there")
	}
}

// A request that waits in vain says nothing about the task that has left meanwhile.
func TestWaitInVainBlamesNoTask(t *testing.T) {
	f := start(t)
	plan := planFor(deadTask(t, "lost"))
	plan.Services[0].Updating = true
	f.apply(plan)
	var client sync.WaitGroup
	client.Go(func() { get(t, f.client(), "https://example.com/") })
	eventually(t, func() bool { return f.pools[poolKey{service: "web", port: 80}].waiting.Load() == 1 })
	f.apply(planFor())
	client.Wait()
	f.stop()
	f.wait()
	errors := map[api.TaskID]uint64{}
	for _, r := range f.responses.take() {
		errors[r.Task] = r.Errors
	}
	if diff := cmp.Diff(map[api.TaskID]uint64{"": 1, "lost": 0}, errors); diff != "" {
		t.Errorf("errors by task (-want +got):\n%s", diff)
	}
}
