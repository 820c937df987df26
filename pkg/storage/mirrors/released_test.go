package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/tests/released"
)

func TestReleasedRecords(t *testing.T) {
	released.ReadRecords(t, syncedDirectories)
	released.ReadRecords(t, failoverRecords)
	released.ReadRecords(t, imageFaults)
	released.ReadRecords(t, holderRecords)
	released.ReadRecords(t, heldOpenRecords)
}
