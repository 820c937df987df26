package converge

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// doubts are what orch knows against "everything runs" and "answers on every node".
type doubts struct {
	warnings []string
	services map[string]overview.Verdict // those with a problem
	nodes    []string                    // that may not answer
	down     []string                    // the names of the nodes that are down
	all      bool                        // any service may be out of reach
}

// report prints the last lines of a command that has reached its goal.
func (w *stackWatch) report(cmd *cobra.Command, c *cli.Daemon, took time.Duration) {
	cluster, err := w.askCluster(cmd, c)
	d := w.doubtsIn(cluster)
	if err != nil {
		d.warnings, d.all = append(d.warnings, "cannot check the health of the services: "+err.Error()), true
	}
	cli.PrintWarnings(cmd, d.warnings)
	result := outcome(w.last.Services)
	if d.all || len(d.services) > 0 {
		result = "done, but see the warnings"
	}
	out := cli.ProgressOut(cmd)
	fmt.Fprintf(out, "%s: %s (%.1f s)\n", w.name(), result, took.Seconds())
	for _, s := range w.last.Services {
		if d.services[s.Name].Standing != overview.Broken {
			printPublished(out, &s, d)
		}
		w.printCanary(out, &s)
	}
}

// askCluster fetches the goal's services, their problems and the nodes. After an error, the result is incomplete.
func (w *stackWatch) askCluster(cmd *cobra.Command, c *cli.Daemon) (*overview.Cluster, error) {
	req := &api.ServicesRequest{Stack: w.Stack, Problems: true}
	hasCompleted := slices.ContainsFunc(w.last.Services, func(s api.ServiceStatus) bool { return s.Completed > 0 })
	if w.Stack == "" && !hasCompleted { // otherwise the verdict needs the services that wait for it
		req.Services = w.names()
	}
	cluster := &overview.Cluster{}
	services, err := cli.Call(cmd, c, api.CallServices, req)
	if err != nil {
		return cluster, err
	}
	cluster.Services, cluster.Found = services.Services, services.Problems
	if !c.IsDeployer() {
		var nodes *api.NodeList
		if nodes, err = cli.Call(cmd, c, api.CallNodes, &api.NodesRequest{}); err == nil {
			cluster.Nodes = nodes.Nodes
			return cluster, nil
		}
	}
	for _, name := range w.last.Down {
		cluster.Nodes = append(cluster.Nodes, api.NodeEntry{Node: api.Node{Hostname: name, State: api.NodeDown}})
	}
	return cluster, err
}

// doubtsIn collects the problems of the goal's services, and of the nodes through which clients reach them.
func (w *stackWatch) doubtsIn(cluster *overview.Cluster) doubts {
	d := doubts{services: map[string]overview.Verdict{}, nodes: slices.Clone(w.last.Unawaited)}
	d.nodes = append(d.nodes, api.SortedKeys(w.last.NetworkErrors)...)
	usesAllNodes := slices.ContainsFunc(w.last.Services, func(s api.ServiceStatus) bool { return len(s.Ports) > 0 || s.Mode.Global() })
	for _, p := range slices.Concat(overview.Problems(cluster), overview.Planned(cluster)) { // a node that reboots does not answer either
		isCut := p.Code == api.ProblemPathBroken
		if !isCut && (p.Code != api.ProblemNodeDown || !usesAllNodes) {
			continue
		}
		d.nodes, d.all = append(d.nodes, p.Name), d.all || isCut
		if !isCut {
			d.down = append(d.down, p.Name)
		}
		d.warnings = append(d.warnings, fmt.Sprintf("node %s has a problem (%s): %s; `orch doctor` says what to do", p.Name, p.State, p.Why))
	}
	for i := range cluster.Services {
		s := &cluster.Services[i]
		if v := overview.Judge(s, cluster); w.has(s.Spec.Name) && v.HasProblem() && s.Spec.Task.Attended == nil {
			d.services[s.Spec.Name] = v
			advice := cmp.Or(v.Do, overview.Investigate(s.Spec.Name))
			d.warnings = append(d.warnings, fmt.Sprintf("service %s has a problem (%s): %s; %s", s.Spec.Name, overview.Replicas(s.Status), v.Why, advice))
		}
	}
	for _, part := range w.last.Outcome.Troubled {
		if _, isNamed := d.services[part.Service]; !isNamed {
			d.services[part.Service] = overview.Verdict{Standing: overview.Impaired}
			d.warnings = append(d.warnings, fmt.Sprintf("service %s has a problem (%s): %s; %s",
				part.Service, overview.Replicas(*statusOf(w.last, part.Service)), overview.OneLine(part.Why), overview.Investigate(part.Service)))
		}
	}
	slices.Sort(d.nodes)
	d.nodes = slices.Compact(d.nodes)
	return d
}

// outcome describes services that have reached their goal.
func outcome(services []api.ServiceStatus) string {
	for _, s := range services {
		if added := api.IsAdded(s.Name) && len(services) > 1; s.Desired > 0 && !added {
			return "everything runs"
		}
	}
	return "no task runs"
}

// reach says where a port answers that is published on all nodes. A node that is down disturbs no other node.
func (d doubts) reach() string {
	troubled := slices.DeleteFunc(slices.Clone(d.nodes), func(node string) bool { return slices.Contains(d.down, node) })
	switch {
	case len(d.nodes) == 0:
		return "answers on every node"
	case len(troubled) == 0:
		return "answers on the nodes other than " + overview.Enumerate(d.nodes, "and")
	}
	return "is published, but requests may fail because of " + overview.Enumerate(d.nodes, "and")
}

// printPublished prints where a running service answers.
func printPublished(out io.Writer, s *api.ServiceStatus, d doubts) {
	if api.IsAdded(s.Name) {
		fmt.Fprintln(out, "host names, with their certificates: see `orch http ls`")
		return
	}
	var everywhere, host, atAddress []api.Port
	for _, p := range s.Ports {
		switch {
		case p.Host:
			host = append(host, p)
		case p.HostIP.IsGlobalUnicast():
			atAddress = append(atAddress, p)
		default:
			everywhere = append(everywhere, p)
		}
	}
	if s.UpToDate > 0 && len(atAddress) > 0 {
		fmt.Fprintf(out, "%s answers on the node with the address: %s\n", s.Name, overview.Ports(atAddress))
	}
	if s.UpToDate > 0 && len(everywhere) > 0 {
		fmt.Fprintf(out, "%s %s: %s\n", s.Name, d.reach(), overview.Ports(everywhere))
	}
	if s.UpToDate > 0 && len(host) > 0 {
		fmt.Fprintf(out, "%s answers on its tasks' nodes: %s\n", s.Name, overview.Ports(host))
	}
}
