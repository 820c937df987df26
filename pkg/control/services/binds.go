package services

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/database"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

// missingBinds has, by node, the paths that the node has to create.
type missingBinds map[*api.Node][]string

// checkBinds asks the nodes for the paths that services mount. If a path exists on no suitable node, it
// refuses the service, or returns the path if the only node that can run the service may create it. It
// warns if only some nodes have a path. A node that does not answer is assumed to have all paths.
func (s *Server) checkBinds(ctx context.Context, req *api.DeployRequest) (create missingBinds, warnings []string, err error) {
	snap, paths := s.Replica.Snapshot(), &api.Paths{}
	for i := range req.Services {
		paths.Paths = append(paths.Paths, bindSources(&req.Services[i])...)
	}
	if len(paths.Paths) == 0 {
		return nil, nil, nil
	}
	missing := make(map[api.NodeID][]string)
	for _, a := range feature.AskNodes(ctx, s.Manager, api.CallMissingPaths, find.ReadyNodes(snap, find.AnyNode), paths, feature.CheckTimeout).Nodes {
		if a.Answer != nil {
			missing[a.Node] = a.Answer.Paths
		}
	}
	var problems []string
	create = make(missingBinds)
	for i := range req.Services {
		spec := &req.Services[i]
		nodes, only := find.Candidates(snap, spec), onlyNode(snap, spec)
		if only != nil {
			nodes = []*api.Node{only}
		}
		for _, source := range bindSources(spec) {
			var without []string
			for _, n := range nodes {
				if slices.Contains(missing[n.ID], source) {
					without = append(without, n.Hostname)
				}
			}
			mayCreate := slices.Contains(req.CreatePaths, source) && !looksLikeFile(source)
			switch names := strings.Join(without, ", "); {
			case len(without) == 0:
			case only != nil && mayCreate && hasDatabaseIn(snap, spec.Name, source):
				problems = append(problems, fmt.Sprintf("service %s has its database in %s, which does not exist on %s: bring the data there, as by mounting its disk. "+
					"To start empty, create the directory", spec.Name, source, names))
			case only != nil && mayCreate:
				create[only] = append(create[only], source)
			case len(without) == len(nodes):
				problems = append(problems, fmt.Sprintf("service %s mounts %s, which exists on none of the nodes that can run the service (%s): %s",
					spec.Name, source, names, s.howToMount(ctx, nodes, mayCreate)))
			default:
				warnings = append(warnings, fmt.Sprintf("service %s mounts %s, which does not exist on %s: tasks cannot start there; create it, or add a constraint", spec.Name, source, names))
			}
		}
	}
	return create, warnings, api.Refuse(api.CodeInvalid, problems)
}

// hasDatabaseIn reports whether a deployed service keeps a database's files in a path.
func hasDatabaseIn(snap *api.Snapshot, service, source string) bool {
	svc := snap.ServiceByName(service)
	return svc != nil && database.NodePathOf(&svc.Spec) == source
}

// howToMount says what to do about a path that exists on no node.
func (s *Server) howToMount(ctx context.Context, nodes []*api.Node, mayCreate bool) string {
	if !mayCreate || len(nodes) == 0 {
		return "create it there, or use a volume"
	}
	isClosed := func(n *api.Node) bool {
		return n.Availability == api.AvailabilityPause || n.Availability == api.AvailabilityDrain
	}
	if active := slices.DeleteFunc(slices.Clone(nodes), isClosed); len(active) > 0 {
		nodes = active
	}
	beside := s.BesideCaller(ctx)
	node := nodes[max(0, slices.IndexFunc(nodes, func(n *api.Node) bool { return n.ID == beside }))]
	return fmt.Sprintf("use a volume, or keep the service on one node, where orch then creates the path: add node.hostname==%s to deploy.placement.constraints", node.Hostname)
}

// create has the nodes create the paths.
func (m missingBinds) create(ctx context.Context, s *Server) error {
	ctx, cancel := context.WithTimeout(ctx, feature.CheckTimeout)
	defer cancel()
	for n, paths := range m {
		still, err := rpc.Do(ctx, s.Peers.Node(n), api.CallMissingPaths, &api.Paths{Paths: paths, Create: true})
		if err != nil {
			return api.Errorf(api.CodeInvalid, "%s cannot create %s: %v", n.Hostname, strings.Join(paths, ", "), err)
		}
		if len(still.Paths) > 0 {
			return api.Errorf(api.CodeInvalid, "create %s on %s first: its version of orch does not do that", strings.Join(still.Paths, ", "), n.Hostname)
		}
	}
	return nil
}

// onlyNode returns the node that a service is bound to, nil if its tasks may run on several nodes:
// because no other node satisfies its constraints, or because it has the data of a volume. Drained
// nodes do not count.
func onlyNode(snap *api.Snapshot, spec *api.ServiceSpec) *api.Node {
	nodes := slices.DeleteFunc(find.Nodes(snap), func(n *api.Node) bool {
		return !find.Suits(&spec.Placement, n) || n.Availability == api.AvailabilityDrain
	})
	if !spec.Mode.Global() && spec.Replicas <= 1 { // other slots have volumes of their own
		for _, m := range spec.Task.Mounts {
			holders := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return !n.Info.HasVolume(m.Source) })
			if m.NamedVolume() && !m.Shared && len(holders) == 1 {
				nodes = holders
			}
		}
	}
	if len(nodes) != 1 || nodes[0].State != api.NodeReady {
		return nil
	}
	return nodes[0]
}

// fileEndings are endings of names that are usually files. The engine would mount an empty directory in
// place of a file that is missing.
var fileEndings = []string{".cfg", ".cnf", ".conf", ".crt", ".env", ".ini", ".js", ".json", ".key", ".pem", ".php", ".properties", ".py",
	".sh", ".sock", ".sql", ".toml", ".txt", ".xml", ".yaml", ".yml"}

func looksLikeFile(name string) bool {
	return slices.Contains(fileEndings, strings.ToLower(path.Ext(name)))
}

// bindSources returns the node paths that a service mounts, also as volumes of the local driver. It
// leaves out paths with placeholders.
func bindSources(spec *api.ServiceSpec) []string {
	var out []string
	for _, m := range spec.Task.Mounts {
		source := m.Source
		if m.Type == api.MountVolume {
			source = boundPath(&m)
		}
		if m.Type != api.MountTmpfs && source != "" && !strings.Contains(source, "{{") && !slices.Contains(out, source) {
			out = append(out, source)
		}
	}
	return out
}

// boundPath returns the node's path that a volume shows because of its options, "" if there is none.
func boundPath(m *api.Mount) string {
	options := strings.Split(m.DriverOptions["o"], ",")
	if cmp.Or(strings.TrimSuffix(m.Driver, ":latest"), "local") != "local" || !slices.Contains(options, "bind") && !slices.Contains(options, "rbind") {
		return ""
	}
	return m.DriverOptions["device"]
}
