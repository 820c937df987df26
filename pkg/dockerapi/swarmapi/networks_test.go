package swarmapi

import (
	"net/netip"
	"testing"

	"github.com/moby/moby/api/types/network"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func (o *objects) createNetwork(req network.CreateRequest) string {
	return o.request(api.DockerChange{Kind: api.KindNetwork, Action: api.DockerCreate}, req)
}

func (o *objects) removeNetwork(ref string) string {
	return o.request(api.DockerChange{Kind: api.KindNetwork, Action: api.DockerRemove, Object: ref}, nil)
}

func (o *objects) networkNames(f dialect.Filters) (names []string) {
	list, err := Networks(o.Snapshot(), f)
	if err != nil {
		o.t.Fatal(err)
	}
	for _, n := range list {
		names = append(names, n.Name)
	}
	return names
}

func TestNetworkComesBackAsSent(t *testing.T) {
	o := newObjects(t)
	labels, options := map[string]string{dockerview.StackLabel: "blog", "tier": "back"}, map[string]string{"encrypted": "true"}
	o.createNetwork(network.CreateRequest{Name: "blog_db", Labels: labels, Options: options, Internal: true, Attachable: true})
	stored := o.Snapshot().Networks["id1"]
	expect(t, "the stored network", stored, &api.Network{
		Meta: stored.Meta, ID: "id1", Name: "blog_db", Stack: "blog", Number: 1, CreatedAt: editTime, Internal: true, Encrypted: true,
	})
	list, _ := Networks(o.Snapshot(), dialect.Filters{"label": {"tier=back"}})
	expect(t, "the list", list, []network.Summary{{Network: network.Network{
		Name: "blog_db", ID: "id1", Created: editTime, Scope: "swarm", Driver: "overlay", EnableIPv4: true, Internal: true, Attachable: true,
		IPAM: network.IPAM{Driver: "default", Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix("10.128.0.0/10")}}}, Options: options, Labels: labels,
	}}})

	o.must(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"blog"}}})
	expect(t, "networks after `orch stack rm`", o.networkNames(nil), []string{"ingress"})
	expect(t, "records after `orch stack rm`", o.Snapshot().Records, nil)
}

func TestNetworkRemoval(t *testing.T) {
	o := newObjects(t)
	o.createNetwork(network.CreateRequest{Name: "front", Labels: map[string]string{dockerview.StackLabel: "blog"}})
	expect(t, "records of a network without details", o.Snapshot().Records, nil)
	o.put(api.Change{Service: &api.Service{ID: "s1", Spec: api.ServiceSpec{Name: "web", Networks: []string{"front"}}}})
	expect(t, "second creation", o.createNetwork(network.CreateRequest{Name: "front"}), "conflict: network with name front already exists")
	expect(t, "removal in use", o.removeNetwork("front"), "invalid: network front is in use by service web")
	expect(t, "dangling networks", o.networkNames(dialect.Filters{"dangling": {"true"}}), nil)

	o.put(api.Change{Service: o.Snapshot().Services["s1"], Delete: true})
	expect(t, "dangling networks", o.networkNames(dialect.Filters{"dangling": {"true"}}), []string{"front"})
	expect(t, "removal", o.removeNetwork("front"), "id1")
	expect(t, "second removal", o.removeNetwork("id1"), "not-found: network id1 not found")
	expect(t, "creation while tasks stop", o.createNetwork(network.CreateRequest{Name: "front"}), "id1")
	expect(t, "its stack", o.Snapshot().Networks["id1"].Stack, "")
	expect(t, "networks by the start of the name", o.networkNames(dialect.Filters{"name": {"fr"}}), []string{"front"})
	expect(t, "local networks", o.networkNames(dialect.Filters{"scope": {"local"}}), nil)
	expect(t, "removal of ingress", o.removeNetwork("ingress"), "denied: network ingress stands for the published ports, and cannot be removed")
}

func TestNetworkRefusals(t *testing.T) {
	o := newObjects(t)
	expect(t, "the refusal", o.createNetwork(network.CreateRequest{
		Name: "x", Driver: "macvlan", Ingress: true, Options: map[string]string{"mtu": "1400"},
		IPAM: &network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix("10.0.9.0/24")}}},
	}), `invalid: network x: orch does not support Driver macvlan: all networks of the cluster have the driver overlay
network x: orch does not support Ingress: published ports need no network
network x: orch does not support the option mtu: the only option is encrypted
network x: orch does not support IPAM.Config (subnet, range, gateway): all addresses come from the cluster's pool 10.128.0.0/10`)
	expect(t, "a predefined name", o.createNetwork(network.CreateRequest{Name: "host"}), "conflict: network with name host already exists")
	expect(t, "a wrong name", o.createNetwork(network.CreateRequest{Name: "a b"}), `invalid: network name "a b": use letters, digits, -, _ and ., beginning with a letter or digit`)
	expect(t, "networks", o.Snapshot().Networks, nil)
}
