package membership_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The key is replaced in steps, on one node after another. No node counts as dead meanwhile. A node
// with only the old key cannot join afterwards.
func TestReplaceKeys(t *testing.T) { simulate(t, testReplaceKeys) }

func testReplaceKeys(t *testing.T, r *ring) {
	all, want := r.startAll(4)
	missed := all[0].Changed()
	next := bytes.Repeat([]byte{9}, 32)
	for _, step := range [][][]byte{{key, next}, {next, key}, {next}} {
		for _, m := range all {
			if err := m.SetKeys(step); err != nil {
				t.Fatal(err)
			}
			// The node and the others understand each other.
			for _, other := range all {
				waitHint(t, m, other)
				waitHint(t, other, m)
			}
		}
		select {
		case <-missed:
			t.Fatalf("a live node counts as dead: %v", all[0].Alive())
		case <-time.After(2 * time.Second):
		}
	}
	old := r.start("old", 0, key)
	waitRefused(t, old, all[0])
	for _, m := range all {
		waitAlive(t, m, want)
	}
	if err := all[0].SetKeys(nil); err == nil {
		t.Error("a ring without a key was accepted")
	}
	if err := all[0].SetKeys([][]byte{next, key[:7]}); err == nil {
		t.Error("a key of 7 bytes was accepted")
	}
}

var hinted int

// waitHint sends a hint from one member to another, and waits for it.
func waitHint(t *testing.T, from, to *member) {
	t.Helper()
	if from == to {
		return
	}
	hinted++
	task := api.TaskID(fmt.Sprintf("%0*d", api.IDLength, hinted))
	from.Broadcast(task)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	for {
		select {
		case got := <-to.Hints():
			if got == task {
				return
			}
		case <-ctx.Done():
			t.Fatalf("%s got no hint of %s", to.id, from.id)
		}
	}
}
