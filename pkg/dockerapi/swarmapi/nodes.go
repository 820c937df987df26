package swarmapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

// nodeDetails has the settings of a node that only Docker's API knows.
type nodeDetails struct {
	Name string `json:"name"`
}

var nodeRecords = api.RecordKind[nodeDetails]{Name: "docker-node"}

// machines has the kernel's names of architectures, which Swarm shows, by Go's names.
var machines = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

func findNode(snap *api.Snapshot, ref string) (*api.Node, error) {
	n, err := find.Node(snap, ref)
	return n, inSwarmsWords(err, api.KindNode, ref)
}

// shownNode returns a node in the format of Docker's API.
func shownNode(snap *api.Snapshot, n *api.Node, leader api.NodeID) (*swarm.Node, error) {
	out := dockerview.Node(&api.NodeEntry{Node: *n, Leader: n.ID == leader})
	out.Description.Platform.Architecture = cmp.Or(machines[n.Info.Arch], n.Info.Arch)
	out.Description.TLSInfo = tlsInfo(snap.Cluster)
	details, err := nodeRecords.Get(snap, string(n.ID))
	if details != nil {
		out.Spec.Name = details.Name
	}
	return out, err
}

func (s *Server) leader() api.NodeID {
	id, _, _ := s.m.Replica.Raft.Leader()
	return id
}

func (s *Server) listNodes(snap *api.Snapshot, r *http.Request) ([]*swarm.Node, error) {
	f, err := dialect.FiltersOf(r, "id", "label", "membership", "name", "node.label", "role")
	if err := cmp.Or(err, checkFilter(f, "role", "manager", "worker"), checkFilter(f, "membership", "accepted", "pending")); err != nil {
		return nil, err
	}
	list := []*swarm.Node{}
	for _, n := range api.Sorted(snap.Nodes) {
		if f.Begins("id", string(n.ID)) && f.Begins("name", n.Hostname) && f.Is("role", string(n.Role)) && f.Is("membership", "accepted") &&
			f.Labels("label", n.Info.EngineLabels) && f.Labels("node.label", n.Labels) {
			shown, err := shownNode(snap, n, s.leader())
			if err != nil {
				return nil, err
			}
			list = append(list, shown)
		}
	}
	return list, nil
}

// checkFilter refuses the other values of a filter.
func checkFilter(f dialect.Filters, key string, possible ...string) error {
	for _, value := range f[key] {
		if !slices.Contains(possible, value) {
			return api.Errorf(api.CodeInvalid, "invalid %s filter: '%s'", key, value)
		}
	}
	return nil
}

func (s *Server) inspectNode(snap *api.Snapshot, r *http.Request) (*swarm.Node, error) {
	n, err := findNode(snap, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return shownNode(snap, n, s.leader())
}

// leadersNode returns a node as the leader knows it.
func (s *Server) leadersNode(ctx context.Context, ref string) (*api.Node, error) {
	list, err := rpc.Do(ctx, s.client, api.CallNodes, &api.NodesRequest{Nodes: []string{ref}})
	if err != nil {
		return nil, inSwarmsWords(err, api.KindNode, ref)
	}
	return &list.Nodes[0].Node, nil
}

// updateNode calls the procedure of `orch node update`, which protects the quorum. The request has only the
// differences, so it undoes no change that is made after the check of the version.
func (s *Server) updateNode(w http.ResponseWriter, r *http.Request) error {
	var spec swarm.NodeSpec
	text, version, err := decodeUpdate(w, r, &spec)
	if err != nil {
		return err
	}
	ctx := r.Context()
	node, err := s.leadersNode(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	req, err := nodeUpdate(node, &spec)
	if err := cmp.Or(err, checkVersion(node.Meta.Modified, version)); err != nil {
		return err
	}
	consent, err := consentIn(spec.Labels)
	if err != nil {
		return err
	}
	if details, _ := nodeRecords.Get(s.m.Replica.Snapshot(), string(node.ID)); spec.Name != "" || details != nil {
		if _, err := s.change(ctx, &api.DockerChange{Kind: api.KindNode, Action: api.DockerUpdate, Object: string(node.ID), Spec: text}); err != nil {
			return err
		}
	}
	if _, err := rpc.Do(api.WithConsent(ctx, consent), s.client, api.CallUpdateNode, req); err != nil {
		return asPrecondition(withLabelAdvice(err, api.KindNode, consent))
	}
	if next, err := s.leadersNode(ctx, string(node.ID)); err == nil { // fails if this manager was demoted
		s.await(ctx, next.Meta.Modified)
	}
	return nil
}

// nodeUpdate returns the request that gives a node a spec.
func nodeUpdate(n *api.Node, spec *swarm.NodeSpec) (*api.UpdateNodeRequest, error) {
	role, availability := api.Role(spec.Role), api.Availability(spec.Availability)
	switch {
	case role != api.RoleManager && role != api.RoleWorker:
		return nil, api.Errorf(api.CodeInvalid, "invalid Role: %q", role)
	case !slices.Contains([]api.Availability{api.AvailabilityActive, api.AvailabilityPause, api.AvailabilityDrain}, availability):
		return nil, api.Errorf(api.CodeInvalid, "invalid Availability: %q", availability)
	}
	req := &api.UpdateNodeRequest{Node: string(n.ID), AddLabels: maps.Clone(spec.Labels)}
	for _, name := range api.SortedKeys(n.Labels) {
		if value, stays := spec.Labels[name]; !stays {
			req.RemoveLabels = append(req.RemoveLabels, name)
		} else if value == n.Labels[name] {
			delete(req.AddLabels, name)
		}
	}
	if role != n.Role {
		req.Role = role
	}
	if availability != n.Availability || req.Role == "" && len(req.AddLabels)+len(req.RemoveLabels) == 0 { // a request cannot be empty
		req.Availability = availability
	}
	return req, api.ValidateLabels("node "+n.Hostname, spec.Labels)
}

// nameNode plans the change of NodeSpec.Name, and returns the node's ID.
func nameNode(p *change.Plan, req *api.DockerChange) (string, error) {
	spec, err := specOf[swarm.NodeSpec](req)
	if err != nil {
		return "", err
	}
	n, err := findNode(p.After(), req.Object)
	if err != nil {
		return "", err
	}
	id := string(n.ID)
	if spec.Name == "" {
		p.Add(nodeRecords.Delete(p.After(), id)...)
		return id, nil
	}
	if len(spec.Name) > maxNodeName {
		return "", api.Errorf(api.CodeInvalid, "node %s: Name has %d bytes: at most %d are possible", n.Hostname, len(spec.Name), maxNodeName)
	}
	record, err := nodeRecords.Put(p.After(), id, &nodeDetails{Name: spec.Name})
	p.Add(record...)
	return id, err
}

const maxNodeName = 253

// asPrecondition gives a refusal of the leader the status that Swarm has for it.
func asPrecondition(err error) error {
	if code := api.CodeOf(err); code == api.CodeConflict || code == api.CodeDataLoss {
		return dialect.Errorf(http.StatusBadRequest, "%w", err)
	}
	return err
}

func (s *Server) removeNode(_ http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	node, err := s.leadersNode(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	if _, err := rpc.Do(ctx, s.client, api.CallRemoveNode, &api.RemoveNodeRequest{Node: string(node.ID), Force: dialect.Flag(r, "force")}); err != nil {
		return asPrecondition(err)
	}
	s.awaitState(ctx, func(snap *api.Snapshot) bool { return snap.Nodes[node.ID] == nil })
	return nil
}
