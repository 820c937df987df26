package httpproxy

import (
	"net/http"
	"net/http/cookiejar"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestSticky(t *testing.T) {
	tasks := []api.DoorBackend{task(t, "t1", named("t1")), task(t, "t2", named("t2")), task(t, "t3", named("t3"))}
	f := start(t)
	apply := func(tasks ...api.DoorBackend) {
		plan := planFor(slices.Clone(tasks)...)
		plan.Routes[0].Sticky = true
		f.apply(plan)
	}
	apply(tasks...)
	client := f.client()
	client.Jar = must(cookiejar.New(nil))
	ask := func() (task, cookie string) {
		t.Helper()
		resp, err := client.Get("https://example.com/")
		if err != nil {
			t.Fatal(err)
		}
		return bodyOf(t, resp), resp.Header.Get("Set-Cookie")
	}
	first, cookie := ask()
	if !strings.Contains(cookie, "="+first+"; Path=/; HttpOnly; Secure; SameSite=Lax") || strings.Contains(cookie, "web") {
		t.Errorf("%s sets the cookie %q", first, cookie)
	}
	for range 20 {
		if next, cookie := ask(); next != first || cookie != "" {
			t.Fatalf("%s answers after %s, and sets the cookie %q", next, first, cookie)
		}
	}
	for i := range tasks {
		tasks[i].Draining = string(tasks[i].Task) == first
	}
	apply(tasks...)
	second, cookie := ask()
	if second == first || !strings.Contains(cookie, "="+second+";") {
		t.Errorf("%s answers after %s has gone, and sets the cookie %q", second, first, cookie)
	}
	if next, cookie := ask(); next != second || cookie != "" {
		t.Errorf("then %s answers, and sets the cookie %q", next, cookie)
	}

	r := must(http.NewRequestWithContext(t.Context(), "GET", "https://example.com/", nil))
	r.Header.Set("Cookie", stickyName("web")+"=invented")
	resp, err := f.client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if bodyOf(t, resp); resp.StatusCode != 200 || resp.Header.Get("Set-Cookie") == "" {
		t.Errorf("an invented task: %v", resp)
	}
}
