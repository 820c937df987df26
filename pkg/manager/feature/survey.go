package feature

import (
	"context"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// Survey asks the nodes what a plan must know about the next specs of services. Each question is asked only if a spec
// raises it.
func Survey(ctx context.Context, m *Manager, specs ...api.ServiceSpec) change.Survey {
	var s change.Survey
	var questions sync.WaitGroup // side by side, so that a silent node costs one timeout
	questions.Go(func() { s.Paths = AskPaths(ctx, m, specs...) })
	questions.Go(func() { s.Directories = AskDirectories(ctx, m, home.ToAsk(specs)) })
	s.Firewalls = askFirewalls(ctx, m, specs...)
	s.Left, s.Contents = askContents(ctx, m, specs...)
	questions.Wait()
	return s
}
