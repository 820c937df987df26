package chromium

import (
	"strings"
	"testing"
)

// Back and Forward return to the place on the page.
func testBack(t *testing.T, s *simulated, tab *Tab) {
	scrolled := func(want int) {
		t.Helper()
		if got := Eval[int](tab, "Math.round(scrollY)"); got != want {
			t.Errorf("%s is scrolled by %d, want %d", tab.Texts("h1"), got, want)
		}
	}
	tab.Open(s.address + "/services")
	tab.Await("#services", "stack09_app9")
	Eval[bool](tab, `scrollTo(0, 3000), document.querySelector('#service-service60 a').click(), true`)
	tab.Await("h1", "stack06_app0")
	scrolled(0)
	Eval[bool](tab, "scrollTo(0, 100), history.back(), true")
	tab.Await("h1", "Services")
	scrolled(3000)
	Eval[bool](tab, "history.forward(), true")
	tab.Await("h1", "stack06_app0")
	scrolled(100)
}

// A link in the map keeps the document and the focus.
func testMapLink(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address + "/network")
	Eval[bool](tab, "window.kept = true")
	tab.Press(`#map a[href$="stack03_app2"]`)
	tab.Await("#map h2", "stack03_app2")
	if !Eval[bool](tab, "'kept' in window") {
		t.Error("the page was loaded again")
	}
	if got := strings.Join(tab.Texts("a:focus"), " "); got != "stack03_app2" {
		t.Errorf("the focus is on %q", got)
	}
	tab.Press("#map .head a") // the link disappears
	tab.Await("#view:focus #map", "stack04_app9")
}

// Without a connection, a view stays only under its own address.
func testCutConnection(t *testing.T, s *simulated, tab *Tab) {
	tab.Open(s.address + "/nodes")
	tab.Await("#nodes", "n49")
	s.closePage()
	tab.Await("#lost", "This is the state of")
	tab.Await("#nodes", "n49")
	tab.Press("nav [href='/services']")
	tab.Await("h1", "Not loaded")
	tab.Await("#lost", "No connection: orch does not answer. Trying again")
	tab.Examine("not-loaded")
	s.openPage(t)
	tab.Await("#view:focus h1", "Services")
	tab.Await("#lost:empty", "")
}
