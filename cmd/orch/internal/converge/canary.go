package converge

import (
	"fmt"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// canaryWait returns the longest wait of the goal's canaries. The default timeout grows by that time.
func (g Goal) canaryWait(status *api.StackStatus) (longest time.Duration) {
	for _, s := range status.Services {
		if s.Canary != nil && g.hasChanged(s.Name) {
			longest = max(longest, s.Canary.Wait)
		}
	}
	return longest
}

// printCanary tells the user how to go on with a canary that waits.
func (g Goal) printCanary(out io.Writer, s *api.ServiceStatus) {
	if s.Canary == nil {
		return
	}
	fmt.Fprintf(out, "%[1]s: the canary gets %[2]v; the other tasks run the old version\n"+
		"  update them now:   orch service promote %[1]s\n"+
		"  remove the canary: orch service rollback %[1]s\n", shell.Word(s.Name), s.Canary.Canary)
	if g.hasChanged(s.Name) && g.hasChangedOthers(s.Name) {
		fmt.Fprintf(out, "  also roll back the other services: orch stack rollback %s\n", shell.Word(g.Stack))
	}
}
