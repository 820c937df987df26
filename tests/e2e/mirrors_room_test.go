package e2e

import (
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
)

// The scheduler prefers n3, which has no task. But its disk is too small for a mirror.
func TestMirrorNoRoom(t *testing.T) {
	t.Parallel()
	m := newMirrored(t, lab.Options{Nodes: 3, Managers: 1})
	m.ownDisk(t, "n3")
	m.run(t, "n1", "service", "create", "--name", "busy", "--mode", "global", "--constraint", "node.hostname!=n3", probeImage("v1"))
	m.deploys(t)
	if m.logged(t, "free for mirrors") == 0 {
		t.Error("no mirror has begun on n3")
	}
	if primary, second := m.sides(t); primary == "n3" || second == "n3" {
		t.Errorf("the copies are on %s and %s", primary, second)
	}
}
