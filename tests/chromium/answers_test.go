package chromium

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Lists show the error of a crash, and the task shows its output in lines.
func testCrash(t *testing.T, s *small, tab *Tab) {
	const cause = "exited with code 3: FATAL: DATABASE_URL is not set"
	s.deploy(t, "", service("worker", crashes, 1))
	for _, view := range [][2]string{{"/", "#problems"}, {"/events", "#list"}, {"/services", "#services"}, {"/services/shop_worker", "#ended"}} {
		tab.Open(s.address + view[0])
		tab.Await(view[1], cause)
		lacks(t, textOf(tab, "main"), "starting worker")
	}
	tab.Examine("crash")
	tab.Press("#ended a")
	tab.Await("#story", cause)
	if got := Eval[string](tab, "document.getElementById('reasons').innerText"); !strings.Contains(got, crashMessage) {
		t.Errorf("the task's reasons are %q", got)
	}
	tab.Examine("crashed-task")
}

// A restart has its own event, and the first screen names the last release after any number of events.
func testRestart(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", service("web", "web:1", 1))
	s.open(tab, "shop_web", "1/1")
	s.deploy(t, "", service("web", "web:2", 1))
	tab.Await("#history tbody tr:first-child", "2 succeeded")
	tab.Press("#restart button")
	tab.Await("#events", "shop_web restarted by ada")
	tab.Await("#deploys", "shop_web updated by bob")
	lacks(t, textOf(tab, "#deploys"), "ada")
	for i := range 6 {
		_, err := rpc.Do(t.Context(), s.client, api.CallScale, &api.ScaleRequest{Replicas: map[string]int{"shop_web": 2 + i}})
		check(t, err)
	}
	tab.Press("nav [href='/']")
	tab.Await("#changes", "from 6 to 7 replicas")
	tab.Await("#last-release", "shop 2 succeeded")
	tab.Await("#last-release", "by bob")
	tab.Examine("last-release")
}

// Nothing says "drained" while a task has not stopped.
func testSlowDrain(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", service("web", stubborn, 1))
	s.open(tab, "shop_web", "1/1")
	node := s.nodeOf(t, "shop_web").Hostname
	tab.Open(s.address + "/nodes/" + node + "/drain")
	tab.Press("#confirm button")
	tab.Await("#tasks", "about to stop")
	tab.Await("#events", node+" draining by ada")
	tab.Await(".top .state", "draining")
	tab.Examine("draining")
	s.mayStop.Store(true)
	tab.Await(".top .state", "drained")
}

// After an automatic rollback, the release that runs is the current one.
func testCurrentRelease(t *testing.T, s *small, tab *Tab) {
	deploy := func(number int, web, worker, outcome string) {
		spec := service("web", web, 1)
		spec.Update.FailureAction, spec.Update.Monitor = api.FailureRollback, time.Millisecond
		s.deploy(t, "", spec, service("worker", worker, 1))
		tab.Await(fmt.Sprint("#release-shop-", number), outcome)
	}
	current := func(want string) {
		t.Helper()
		const marks = `[...document.querySelectorAll('#releases .note')].filter(e => e.textContent.endsWith('current')).map(e => e.closest('tr').id + ' ' + e.textContent)`
		if diff := cmp.Diff([]string{want}, Eval[[]string](tab, marks)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
	tab.Press("nav [href='/releases']")
	deploy(1, "web:1", "worker:1", "succeeded")
	deploy(2, crashes, "worker:1", "rolled back")
	tab.Await("#release-shop-1", "current")
	current("release-shop-1 current")
	tab.Examine("rolled-back")
	deploy(3, crashes, "worker:2", "rolled back") // the worker stays
	current("release-shop-3 partly current")
	tab.Press("#release-shop-1 a")
	tab.Await("#rollback", "Roll back")
}

// shownTexts lists the texts that a visitor can see. It leaves out the headings of columns.
const shownTexts = `(() => {
	const texts = [];
	for (const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT); walker.nextNode();) {
		const {data, parentElement: e} = walker.currentNode;
		if (data.trim() && e.checkVisibility() && !e.closest('thead')) texts.push(data.trim());
	}
	return texts;
})()`

// A phone shows all that a laptop shows, with a label for each cell, and within its width.
func testPhone(t *testing.T, s *small, tab *Tab) {
	web := service("web", "registry.example.com/shop/web:1.4", 2)
	web.Ports = []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}}
	web.HTTP = []api.HTTPRoute{{Host: "shop.internal", Port: 80}}
	s.deploy(t, "commit 3f786850e387550fdab836ed7e6dc881de23001b", web, database())
	s.open(tab, "shop_web", "2/2")
	for _, view := range []struct{ name, path, selector, text string }{
		{"overview", "/", "#last-release", "succeeded"},
		{"services", "/services", "#services [data-label='Image and ports']", "8080"},
		{"service", "/services/shop_web", "#tasks [data-label=Memory]", "iB"},
		{"nodes", "/nodes", "#nodes [data-label=Role]", "manager"},
		{"hosts", "/hosts", "#hosts [data-label=Service]", "shop_web"},
		{"volumes", "/volumes", "#volumes [data-label=Size]", "5.0 MiB"},
		{"releases", "/releases", "#releases [data-label=By]", "bob"},
	} {
		tab.Open(s.address + view.path)
		tab.Await(view.selector, view.text)
		tab.Examine("phone-" + view.name)
		tab.Press("#live")
		wide := Eval[[]string](tab, shownTexts)
		for _, width := range []int64{390, 800} {
			tab.Look(width, false)
			narrow := Eval[[]string](tab, shownTexts)
			if hidden := slices.DeleteFunc(slices.Clone(wide), func(text string) bool { return slices.Contains(narrow, text) }); len(hidden) > 0 {
				t.Errorf("%s hides at %d px: %q", view.name, width, hidden)
			}
		}
	}
}

// A search does not hide that a part of the log is missing.
func testLogSearch(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", service("web", "web:1", 3))
	s.open(tab, "shop_web", "3/3")
	node := s.nodeOf(t, "shop_web")
	s.deaf.Store(node)
	tab.Open(s.address + "/logs?of=shop_web&q=paid")
	tab.Await("#log mark", "paid")
	tab.Await("#log", "node "+node.Hostname+" does not answer")
	tab.Examine("log-search")
	tab.Press("#live")
	s.deaf.Store(nil)
	tab.Press("#live")
	tab.Await("#log div:has(mark) b", "shop_web.1")
	lacks(t, textOf(tab, "#log"), "does not answer")
}
