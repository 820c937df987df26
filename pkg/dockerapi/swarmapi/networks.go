package swarmapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// networkDetails has the settings of a network that only Docker's API knows.
type networkDetails struct {
	Labels     map[string]string `json:"labels,omitempty"`
	Options    map[string]string `json:"options,omitempty"`
	Attachable bool              `json:"attachable,omitempty"`
	IPv6       bool              `json:"ipv6,omitempty"`
}

var networkRecords = api.RecordKind[networkDetails]{Name: "docker-network"}

const (
	ingressName     = "ingress"
	optionEncrypted = "encrypted"
)

// ingressNetwork returns the network that Swarm has for published ports. orch needs none, so it exists only in
// answers: tools read a task's address from its attachments. It is nil if a real network has the name.
func ingressNetwork(snap *api.Snapshot) *api.Network {
	if snap.NetworkByName(ingressName) != nil {
		return nil
	}
	seed := sha256.Sum256([]byte(snap.Cluster.ID + ingressName))
	return &api.Network{
		Meta: api.Meta{Modified: snap.Cluster.Meta.Created}, ID: api.NetworkID(api.NewID(bytes.NewReader(seed[:]))), Name: ingressName, CreatedAt: foundedAt(snap),
	}
}

// usesIngress reports whether a service publishes a port on all nodes.
func usesIngress(svc *api.Service) bool {
	return slices.ContainsFunc(svc.Spec.Ports, func(p api.Port) bool { return !p.Host })
}

// pool returns the subnet of all networks.
func pool(snap *api.Snapshot) netip.Prefix {
	prefix, _ := netip.ParsePrefix(snap.Cluster.Pool) // checked when the cluster was created
	return prefix
}

// inPool returns the address of a task or a service with the length of its subnet.
func inPool(snap *api.Snapshot, addr netip.Addr) netip.Prefix {
	return netip.PrefixFrom(addr, pool(snap).Bits())
}

// servicesOn returns the services on a network, by name.
func servicesOn(snap *api.Snapshot, n *api.Network) []*api.Service {
	return slices.DeleteFunc(find.Services(snap, ""), func(svc *api.Service) bool { return !slices.Contains(svc.Spec.Networks, n.Name) })
}

// isListed reports whether Docker's clients see a network, which may be nil. A removed network is gone for them
// while its last tasks stop.
func isListed(snap *api.Snapshot, n *api.Network) bool {
	return n != nil && (!n.Removing || len(servicesOn(snap, n)) > 0)
}

// listedNetworks returns the networks that Docker's clients see.
func listedNetworks(snap *api.Snapshot) map[api.NetworkID]*api.Network {
	listed := make(map[api.NetworkID]*api.Network, len(snap.Networks)+1)
	for id, n := range snap.Networks {
		if isListed(snap, n) {
			listed[id] = n
		}
	}
	if n := ingressNetwork(snap); n != nil {
		listed[n.ID] = n
	}
	return listed
}

func findNetwork(snap *api.Snapshot, ref string) (*api.Network, error) {
	n, err := find.Network(&api.Snapshot{Networks: listedNetworks(snap)}, ref)
	return n, inSwarmsWords(err, api.KindNetwork, ref)
}

// shownNetwork returns a network in the format of Docker's API.
func shownNetwork(snap *api.Snapshot, n *api.Network) (*network.Inspect, error) {
	details, err := networkRecords.Get(snap, string(n.ID))
	if err != nil {
		return nil, err
	}
	details = cmp.Or(details, &networkDetails{})
	out := dockerview.Network(&api.NetworkEntry{Network: *n})
	out.Ingress = snap.Networks[n.ID] == nil
	out.Attachable, out.EnableIPv6 = details.Attachable, details.IPv6
	out.IPAM.Config = []network.IPAMConfig{{Subnet: pool(snap)}}
	maps.Copy(out.Labels, details.Labels)
	if n.Encrypted { // `orch deploy` may have changed that
		maps.Copy(out.Options, details.Options)
	}
	return out, nil
}

// The next three functions also take a node's view, which every worker has. It lacks the records, so a network has no
// labels but its stack's. Before the first contact with a manager the view is empty.

// Networks returns the cluster's networks that match the filters, by name. It ignores unknown filters.
func Networks(snap *api.Snapshot, f dialect.Filters) ([]network.Summary, error) {
	list := []network.Summary{}
	if snap.Cluster == nil || !f.Is("scope", dockerview.NetworkScope) || !f.Is("driver", dockerview.NetworkDriver) || !f.Is("type", "custom") {
		return list, nil
	}
	for _, n := range find.ByName(listedNetworks(snap), func(n *api.Network) string { return n.Name }) {
		shown, err := shownNetwork(snap, n)
		if err != nil {
			return nil, err
		}
		dangling := func(want string) bool {
			return (want == "true" || want == "1") == (!shown.Ingress && len(servicesOn(snap, n)) == 0)
		}
		if f.Begins("name", n.Name) && f.Begins("id", shown.ID) && f.Labels("label", shown.Labels) && f.Any("dangling", dangling) {
			list = append(list, network.Summary{Network: shown.Network})
		}
	}
	return list, nil
}

// Network returns a network of the cluster by name, ID or unique ID prefix, without containers.
func Network(snap *api.Snapshot, ref string) (*network.Inspect, error) {
	if snap.Cluster == nil {
		return nil, api.Errorf(api.CodeNotFound, "network %s not found", ref)
	}
	n, err := findNetwork(snap, ref)
	if err != nil {
		return nil, err
	}
	return shownNetwork(snap, n)
}

// NetworksOf returns the networks that a task has for Docker's clients.
func NetworksOf(snap *api.Snapshot, t *api.Task) []*api.Network {
	return networksOf(snap, t, ingressNetwork)
}

func networksOf(snap *api.Snapshot, t *api.Task, ingress func(*api.Snapshot) *api.Network) (networks []*api.Network) {
	if svc := snap.Services[t.ServiceID]; svc != nil && usesIngress(svc) {
		if n := ingress(snap); n != nil {
			networks = append(networks, n)
		}
	}
	for _, id := range t.Networks {
		if n := snap.Networks[id]; n != nil {
			networks = append(networks, n)
		}
	}
	return networks
}

// CreateNetwork creates a network of the cluster.
func (s *Server) CreateNetwork(ctx context.Context, req *network.CreateRequest) (*network.CreateResponse, error) {
	spec, err := json.Marshal(req)
	if err != nil {
		return nil, fmt.Errorf("encode network %s: %w", req.Name, err)
	}
	res, err := s.change(ctx, &api.DockerChange{Kind: api.KindNetwork, Action: api.DockerCreate, Spec: spec})
	if err != nil {
		return nil, err
	}
	if req.Attachable {
		res.Warnings = append(res.Warnings, "network "+req.Name+" is attachable, but only tasks of services can join a network of orch")
	}
	return &network.CreateResponse{ID: res.ID, Warning: strings.Join(res.Warnings, "; ")}, nil
}

// RemoveNetwork removes a network that no service uses. Its name is free at once.
func (s *Server) RemoveNetwork(ctx context.Context, ref string) error {
	_, err := s.change(ctx, &api.DockerChange{Kind: api.KindNetwork, Action: api.DockerRemove, Object: ref})
	return err
}
