package chromium

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// keepNotices lets the test await a notice in #notices. The real one disappears after seconds.
func keepNotices(tab *Tab) {
	Eval[bool](tab, `(notice => {
		const kept = document.body.appendChild(Object.assign(document.createElement('div'), {id: 'notices', hidden: true}));
		new MutationObserver(() => kept.append(...notice.cloneNode(true).childNodes)).observe(notice, {childList: true});
	})(document.getElementById('notice')), true`)
}

// lacks fails if a text has one of the parts.
func lacks(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("%q is in: %s", part, text)
		}
	}
}

// textOf returns what the matching elements say.
func textOf(tab *Tab, selector string) string { return strings.Join(tab.Texts(selector), "\n") }

// The page asks before a replica gets an empty copy of a volume, in the words of the command line.
func testSeparateCopies(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", database())
	s.open(tab, "shop_db", "1/1")
	keepNotices(tab)
	question := tab.Decline(func() { tab.Type("[name=replicas]", "2\r") })
	if !strings.Contains(question, "gets an empty copy") {
		t.Errorf("the page asks: %s", question)
	}
	lacks(t, question, "`", "--accept")
	tab.Await("#notices", "nothing was changed")
	if n := s.Snapshot().ServiceByName("shop_db").Spec.Replicas; n != 1 {
		t.Fatalf("%d replicas after a declined question", n)
	}
	tab.Type("[name=replicas]", "2\r")
	tab.Await(".top .good", "2/2")
	tab.Type("[name=replicas]", "1\r")
	tab.Await("#notices", "where no task uses it any more")
}

// An action shows its warnings, also after its plan.
func testWarnings(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", database())
	s.open(tab, "shop_db", "1/1")
	node := s.nodeOf(t, "shop_db").Hostname
	drain := api.UpdateNodeRequest{Node: node, Availability: api.AvailabilityDrain}
	plan, err := rpc.Do(t.Context(), s.client, api.CallPlan, &api.PlanRequest{UpdateNodes: []api.UpdateNodeRequest{drain}})
	check(t, err)
	if len(plan.Warnings) == 0 {
		t.Fatal("the drain has no warning")
	}
	tab.Open(s.address + "/nodes/" + node + "/drain")
	keepNotices(tab)
	tab.Press("#confirm button")
	for _, warning := range plan.Warnings {
		tab.Await("#notices", "Warning: "+strings.ReplaceAll(warning, "`", ""))
	}
}

// A page that was paused shows the result of its own action.
func testPausedPage(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", service("web", "web:1", 2))
	s.open(tab, "shop_web", "2/2")
	tab.Press("#live")
	tab.Await("#live[aria-pressed=false]", "")
	tab.Type("[name=replicas]", "3\r")
	tab.Await(".top .good", "3/3")
	tab.Await("#live[aria-pressed=true]", "")
}

func testDeclinedStop(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", service("web", "web:1", 2))
	s.open(tab, "shop_web", "2/2")
	question := tab.Decline(func() { tab.Type("[name=replicas]", "0\r") })
	if field := Eval[string](tab, "document.querySelector('[name=replicas]').value"); field != "2" || question != "Stop all tasks of shop_web?" {
		t.Errorf("after a No to %q the field has %s", question, field)
	}
}

// The restart of a task names it, and leads to the service, which has the next task.
func testTaskRestart(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", service("web", "web:1", 2))
	s.open(tab, "shop_web", "2/2")
	keepNotices(tab)
	tab.Press("#tasks tbody a")
	tab.Await("h1", "shop_web.1")
	tab.Press("#restart button")
	tab.Await("#notices", "shop_web.1: restarting")
	tab.Await("#ended", "shop_web.1")
	tab.Await("#tasks", "shop_web.1 running")
}

// Errors have their commands as code, and no advice about flags.
func testNoLeader(t *testing.T, s *small, tab *Tab) {
	s.deploy(t, "", service("web", "web:1", 2))
	s.open(tab, "shop_web", "2/2")
	keepNotices(tab)
	check(t, s.stopRaft())
	tab.Type("[name=replicas]", "3\r")
	tab.Await("#notices", "no quorum")
	tab.Await("#notices code", "orch top")
	lacks(t, textOf(tab, "#notices, #lost, main"), "`", "--stale")
	tab.Examine("error")
	tab.Open(s.address + "/nodes/n1/drain")
	tab.Await("#refused code", "orch top")
	lacks(t, textOf(tab, "#lost, main"), "`", "--stale")
}
