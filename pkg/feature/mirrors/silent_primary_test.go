package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/volume"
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
