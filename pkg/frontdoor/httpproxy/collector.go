package httpproxy

import (
	"runtime/debug"
	"sync"

	"github.com/orch-dev/orch/pkg/base/ballast"
)

// tuneCollector starts a garbage collection when the heap has grown by 20% instead of 100%, and by at
// least 13 MB. That saves memory with thousands of connections, and CPU time with few.
var tuneCollector = sync.OnceValue(func() []byte {
	debug.SetGCPercent(20)
	return ballast.New(ballastSize)
})

const ballastSize = 64 << 20
