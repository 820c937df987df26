package node

import (
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker"
)

// A short deadline covers only the silence of another machine or program. A node's own work takes thirty times as long on
// some machines: it loads eBPF programs, writes to its disk, and opens the cluster's state.
const (
	// enrollTimeout is how long the managers may be silent while a node joins.
	enrollTimeout = 15 * time.Second
	// ownWorkLimit ends a step of the node's own work, in case a disk or the engine hangs.
	ownWorkLimit = 10 * time.Minute
	// enginePatience is how long the engine may be silent while a node enters or leaves a cluster. The first call may start
	// the engine.
	enginePatience = time.Minute
)

// whileEngineAnswers returns a context for calls of the engine. It ends after limit, or when the engine has answered no ping
// for patience.
func whileEngineAnswers(ctx context.Context, engine *docker.Engine, patience, limit time.Duration) (context.Context, context.CancelFunc) {
	limited, endLimit := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the Docker Engine has not finished within %v", limit))
	silent := fmt.Errorf("the Docker Engine has not answered for %v", patience)
	watched, endWatch := wait.While(limited, patience, silent, func(ctx context.Context) bool { return engine.Ping(ctx) == nil })
	return watched, func() {
		endWatch()
		endLimit()
	}
}
