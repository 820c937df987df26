package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// WithProblems adds a finding for each problem that `orch top` and the page call broken. It leaves out
// a node's problem if the node's own check has found the same fault.
func WithProblems(findings []Finding, problems []overview.Problem) []Finding {
	all := slices.Clone(findings)
	for _, p := range problems {
		f := FindingOf(p)
		same := func(o Finding) bool { // the check may know more about why a node is down
			return o.Node == f.Node && o.Check == f.Check && o.Level != OK && (o.See == f.See || p.Cause == overview.CauseNode)
		}
		at := slices.IndexFunc(findings, same)
		if p.Kind == api.KindNode && at >= 0 {
			all[at].Code = p.Code
			if p.Do != "" && all[at].See == f.See { // the leader knows more
				all[at].Found, all[at].Do = all[at].Found+"; "+p.Why, p.Do
			}
		} else {
			all = append(all, f)
		}
	}
	return all
}

// FindingOf returns the finding of any problem.
func FindingOf(p overview.Problem) Finding {
	traits := overview.TraitsOf(p.Code)
	f := Finding{
		Node: Cluster, Check: string(p.Cause), Code: p.Code, Level: Fail, Found: fmt.Sprintf("%s %s: %s", p.Name, p.State, p.Why),
		Do: cmp.Or(p.Do, usualAdvice(p, traits)), See: onCall + traits.Section,
	}
	if p.Kind == api.KindNode {
		f.Node, f.Found = p.Name, p.State+": "+p.Why
	}
	if p.Serves || traits.Warns {
		f.Level = Warn
	}
	return f
}

func usualAdvice(p overview.Problem, traits overview.Traits) string {
	switch {
	case traits.Do != nil:
		return traits.Do(p.Name)
	case p.Kind == api.KindService:
		return overview.Investigate(p.Name)
	}
	return fmt.Sprintf("`orch why %s` explains it", shell.Word(p.Name))
}

// room checks the free space of a node's disks, also where no manager can be asked.
func room(f *node) []Finding {
	if p, full := overview.FullDisk(f.name, f.Disks); full {
		return []Finding{FindingOf(p)}
	}
	return nil
}
