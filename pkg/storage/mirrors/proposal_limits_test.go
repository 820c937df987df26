package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/tests/oversize"
)

func TestEachFieldOfAProposalHasALimit(t *testing.T) {
	for _, kind := range []volume.ProposalKind{volume.Mount, volume.GoAlone, volume.Release, volume.Fail, volume.Report, volume.ShowCopy} {
		w := newWorld(t, "data")
		if kind == volume.ShowCopy {
			w.recoverWithout("b")
		}
		m := w.mirror("data")
		for field, p := range oversize.Each[volume.Proposal]() {
			p.Kind, p.Volume, p.Node, p.ID, p.Epoch = kind, m.Volume, "a", m.ID, m.Epoch
			verdict, changes, err := Judge(w.snap, p, w.now)
			if err != nil || verdict.Refusal != "" {
				t.Fatalf("%s: %s %v", kind, verdict.Refusal, err)
			}
			if excess := oversize.Find(changes); excess != "" {
				t.Errorf("%s: an oversized %s is stored in %s", kind, field, excess)
			}
		}
	}
}

// With a reason, the end of a copy has the mirror made anew.
func TestNodeWithoutACopyDoesNotRestartAMirror(t *testing.T) {
	w := newWorld(t, "data")
	dropped := *w.mirror("data")
	dropped.Order, dropped.Ending = api.MirrorDrop, api.MirrorUnfold
	w.commit(api.Mirrors.Put(w.snap, "data", &dropped))
	w.mayNot("data", "c", volume.Proposal{Kind: volume.End, Why: "lost"})
}
