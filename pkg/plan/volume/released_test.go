package volume

import (
	"testing"

	"github.com/orch-dev/orch/tests/released"
)

func TestReleasedRecords(t *testing.T) {
	released.ReadRecords(t, volumeRecords)
	released.ReadRecords(t, StatusRecords)
	released.ReadRecords(t, HealthRecords)
	released.ReadRecords(t, rewindRecords)
}
