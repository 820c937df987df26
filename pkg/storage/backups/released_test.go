package backups

import (
	"testing"

	"github.com/orch-dev/orch/tests/released"
)

func TestReleasedRecords(t *testing.T) {
	released.ReadRecords(t, storeRecords)
	released.ReadRecords(t, backupRecords)
	released.ReadRecords(t, statusRecords)
	released.ReadRecords(t, transferRecords)
	released.ReadRecords(t, pendingKeys)
	released.ReadRecords(t, workerLogins)
	released.ReadRecords(t, missingBackups)
	released.ReadRecords(t, stateRecords)
}
