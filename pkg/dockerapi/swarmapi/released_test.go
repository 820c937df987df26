package swarmapi

import (
	"testing"

	"github.com/orch-dev/orch/tests/released"
)

func TestReleasedRecords(t *testing.T) {
	released.ReadRecords(t, networkRecords)
	released.ReadRecords(t, nodeRecords)
	released.ReadRecords(t, serviceRecords)
}
