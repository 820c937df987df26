package doctor

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/base/shell"
)

// strays reports the tasks of other nodes that run in the node's engine.
func strays(f *node) (findings []Finding) {
	for _, s := range f.Strays {
		do := fmt.Sprintf("unless a second orch daemon runs them, `docker rm -f $(docker stop $(docker ps -aq --filter label=orch.node=%s))` on %s; their volumes stay", shell.Word(s.Node), f.name)
		findings = append(findings, bad(Warn, do, "containers of node %s of cluster %s run here, and may write to the volumes of this node's tasks: %s",
			s.Node, s.Cluster, enumerate(s.Containers)))
	}
	return findings
}
