// Package outlier has what a node knows about half-broken replicas and paths, in the form in which it reports that. It
// is pure. loadbalancer.Judge makes the decisions, and pkg/net/outliers connects all parts.
//
// Processes of different versions exchange these types as JSON. So fields may be added, but never renamed.
package outlier

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
)

// Report is what one node avoids, and why.
type Report struct {
	Ejections
	Paths  []Path  `json:"paths,omitempty"`
	Tables []Table `json:"tables,omitempty"`
	// Unplanned: the daemon has had no network plan since its start. After a reboot, its kernel then answers no probe.
	Unplanned bool `json:"unplanned,omitempty"`
}

// Ejections are those of one balancer, or of all on a node.
type Ejections struct {
	Now []Ejection `json:"now,omitempty"`
	// Totals counts the ejections since the balancer's start, by the service's name.
	Totals map[string]uint64 `json:"totals,omitempty"`
}

// Ejection is a task that gets no new clients at an entry, or only a few as a test.
type Ejection struct {
	Service string     `json:"service"`
	Task    api.TaskID `json:"task"`
	// Port is the published port, such as "8080/tcp". It is empty for the virtual IP and for routes.
	Port string `json:"port,omitempty"`
	// DSR: the port has direct server return.
	DSR bool `json:"dsr,omitempty"`
	// Requests: the clients are HTTP requests to the service's routes, and not connections.
	Requests bool                `json:"requests,omitempty"`
	Charge   loadbalancer.Charge `json:"charge"`
	Pause    time.Duration       `json:"pause"`
	// Reprieved: the task keeps its clients after all, because too many others are out.
	Reprieved bool `json:"reprieved,omitempty"`
}

// Table is a table in the kernel that is nearly full, and cannot evict.
type Table struct {
	Name string `json:"name"`
	Used int    `json:"used"`
	Size int    `json:"size"`
	// OfPlan: it holds tasks or ports, and not connections.
	OfPlan bool `json:"ofPlan,omitempty"`
}

// Count adds the ejections that a round of a service has begun to the totals.
func (e *Ejections) Count(service string, before, after loadbalancer.Verdicts) {
	for name, v := range after {
		if v.State != loadbalancer.Ejected || before[name].State == loadbalancer.Ejected {
			continue
		}
		if e.Totals == nil {
			e.Totals = make(map[string]uint64)
		}
		e.Totals[service]++
	}
}

// List adds the ejections in some verdicts, whose names are IDs of tasks. at has the fields that they share.
func (e *Ejections) List(at Ejection, verdicts loadbalancer.Verdicts) {
	for _, name := range api.SortedKeys(verdicts) {
		if v := verdicts[name]; v.State == loadbalancer.Ejected || v.State == loadbalancer.OnProbation || v.Reprieved {
			at.Task, at.Charge, at.Pause, at.Reprieved = api.TaskID(name), v.Charge, v.Pause(), v.Reprieved
			e.Now = append(e.Now, at)
		}
	}
}

// Sum returns the ejections of several balancers together, sorted. It shares no memory with them.
func Sum(all ...Ejections) (sum Ejections) {
	sum.Totals = make(map[string]uint64)
	for _, e := range all {
		sum.Now = append(sum.Now, e.Now...)
		for service, n := range e.Totals {
			sum.Totals[service] += n
		}
	}
	slices.SortStableFunc(sum.Now, func(a, b Ejection) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Task, b.Task), cmp.Compare(a.Port, b.Port))
	})
	return sum
}
