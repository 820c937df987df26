package doctor

import (
	"cmp"
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

func pool(f *node) []Finding { return Pool(f.InPool) }

// Pool warns of other machines with addresses of a cluster's pool. f may be nil.
func Pool(f *api.PoolFacts) []Finding {
	return poolFindings(f, "give such a machine a further address outside the pool, or run the services that call it with `network_mode: host`")
}

// NewPool is Pool for a cluster that has just been created.
func NewPool(f *api.PoolFacts) []Finding {
	if f == nil {
		return nil
	}
	return poolFindings(f, fmt.Sprintf("start again with another pool, `orch leave --force` and then `orch init --pool %s`", shell.Word(cmp.Or(f.Free, "CIDR"))))
}

func poolFindings(f *api.PoolFacts, wayOut string) (findings []Finding) {
	if f == nil {
		return nil
	}
	var unused []string
	for _, c := range f.Clashes {
		if c.Service == "" {
			unused = append(unused, c.By)
			continue
		}
		findings = append(findings, bad(Warn,
			fmt.Sprintf("`orch restart %s` gives its tasks new addresses; a virtual IP, or the address of a task with a volume or a hostname, changes with `orch service rm %[1]s` and a new deploy", shell.Word(c.Service)),
			"%s has the same address as the service %s: all nodes drop that machine's packets", c.By, c.Service))
	}
	if len(unused) > 0 {
		findings = append(findings, bad(Warn, wayOut,
			"the tasks' address pool %s overlaps with %s: tasks cannot call such a machine, and the nodes drop its packets if a task gets its address", f.Pool, enumerate(unused)))
	}
	if f.Zone != "" {
		fix := fmt.Sprintf("firewall-cmd --permanent --zone=%s --remove-source=%s && firewall-cmd --permanent --zone=%[1]s --add-interface=orc+%[3]s", shell.Word(f.Zone), shell.Word(f.Pool.String()), reload)
		if f.Zone == "docker" { // the node's own entry
			fix = "narrow the source of another zone that contains the pool (`firewall-cmd --get-active-zones`); orch then removes this entry"
		}
		findings = append(findings, bad(Warn, fix,
			"firewalld's zone %s has the source %s: it applies to all other machines with such an address, not only to tasks", f.Zone, f.Pool))
	}
	return findings
}
