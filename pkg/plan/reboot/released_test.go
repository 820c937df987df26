package reboot

import (
	"testing"

	"github.com/orch-dev/orch/tests/released"
)

func TestReleasedRecords(t *testing.T) {
	released.ReadRecords(t, rounds)
	released.ReadRecords(t, stops)
	released.ReadRecords(t, haltedRecords)
	released.ReadRecords(t, windowRecords)
}
