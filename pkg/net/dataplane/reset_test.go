package dataplane

import (
	"os"
	"testing"

	"github.com/orch-dev/orch/tests/need"
)

// A second close must not close files that have reused the descriptors.
func TestResetsAreClosedOnce(t *testing.T) {
	need.Root(t) // for raw sockets
	resets, err := openResets()
	if err != nil {
		t.Fatal(err)
	}
	if err := resets.close(); err != nil {
		t.Fatal(err)
	}
	later, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer later.Close()
	if err := resets.close(); err != nil {
		t.Error(err)
	}
	if _, err := later.Stat(); err != nil {
		t.Errorf("a file that was opened later is closed: %v", err)
	}
}
