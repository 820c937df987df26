package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The engine makes a missing volume anew, without a word. The leader places a task by the node's last report, which may
// be from before the loss. So the node looks again before each start.

// dataPoll is how often a task looks for its vanished data, until the leader takes the task back.
const dataPoll = time.Second

// errNoData means that the node lacks the data that a task expects.
var errNoData = errors.New("a volume's data has vanished")

// checkData returns errNoData if a task must not start. It then has the node report its volumes.
func (r *taskRunner) checkData(ctx context.Context, t *api.Task) error {
	if len(t.Expects) == 0 {
		return nil
	}
	info, err := r.agent.engineInfo(ctx, t)
	if err != nil {
		return err
	}
	if _, loss := volume.Unmet(t, &info); loss != volume.NoCause {
		r.agent.Changed()
		return errNoData
	}
	return nil
}

// engineInfo returns the node's info with a new list of its volumes.
func (a *Agent) engineInfo(ctx context.Context, t *api.Task) (api.NodeInfo, error) {
	info := a.Info(ctx)
	if info.EngineVersion == "" {
		return info, fmt.Errorf("list the volumes of task %s: %w", t.Name(), api.ErrRuntimeUnavailable)
	}
	return info, nil
}
