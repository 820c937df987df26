package blockdev

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// A node's joins and comparisons share these rates, in bytes a second.
const (
	sendRate    = 40 << 20
	joinRate    = 400 << 20 // of a join's reading
	compareRate = 100 << 20 // of a comparison's reading
)

// scanFile is in the run directory of each process whose copy is being joined or compared.
const scanFile = "scanning"

// setScanning ignores errors: at worst, the node's other scans are too fast or too slow.
func setScanning(is bool) {
	if is {
		_ = os.WriteFile(scanFile, nil, 0o600)
	} else {
		_ = os.Remove(scanFile)
	}
}

// scans counts the node's joins and comparisons.
func scans() int {
	found, _ := filepath.Glob(filepath.Join("..", "*", scanFile))
	return len(found)
}

// pace waits until a region has taken its share of the time. began is when its turn began, and theirScans counts the
// scans of the second copy's node.
func pace(ctx context.Context, began time.Time, readRate, sent int64, theirScans int) {
	alone := max(time.Second*regionSize/time.Duration(readRate), time.Second*time.Duration(sent)/sendRate)
	wait.Sleep(ctx, alone*time.Duration(max(scans(), theirScans, 1))-time.Since(began))
}
