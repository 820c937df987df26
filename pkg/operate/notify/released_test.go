package notify

import (
	"testing"

	"github.com/orch-dev/orch/pkg/plan/news"
	"github.com/orch-dev/orch/tests/released"
)

func TestReleasedRecords(t *testing.T) {
	released.ReadRecords(t, targetRecords)
	released.ReadRecords(t, news.ToldRecords)
	released.ReadRecords(t, queueRecords)
	released.ReadRecords(t, timerRecords)
	released.ReadRecords(t, codeRecords)
}
