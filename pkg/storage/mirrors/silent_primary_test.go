package mirrors

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func TestPrimaryStaysWhileOnlyItsDaemonIsAway(t *testing.T) {
	away := func(absence api.Absence) func(*api.Node) {
		return func(n *api.Node) { n.State, n.Absence = api.NodeDown, absence }
	}
	for name, end := range map[string]func(*world){
		"the patience ends":   func(w *world) { w.set(away(api.AbsenceDaemonLong), "a") },
		"the machine dies":    func(w *world) { w.set(away(api.AbsenceMachine), "a") },
		"the node is drained": func(w *world) { w.set(drained, "a") },
		"the link ends":       func(w *world) { w.does("data", "b", volume.Unlink) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "data")
			w.set(away(api.AbsenceDaemon), "a")
			w.mayNot("data", "c", volume.Proposal{Kind: volume.Unlink})
			w.has("data", "a=b next:b")
			end(w)
			w.has("data", "b=a next:a")
		})
	}
}

// Without the wait, an idle primary on a paused node gives an absent second copy up at once, to move to another node.
func TestSecondCopyStaysOnAwaitedNode(t *testing.T) {
	w := newWorld(t, "data")
	w.set(paused, "a", "b")
	w.stopTask()
	w.set(func(n *api.Node) { n.State, n.AwaitedUntil = api.NodeDown, w.now.Add(api.DaemonPatience) }, "b")
	w.does("data", "a", volume.GoAlone)
	w.has("data", "a>b next:b")
	w.set(func(n *api.Node) { n.AwaitedUntil = time.Time{} }, "b")
	w.has("data", "a>b next:c")
}
