package swarmapi

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/moby/moby/api/types/network"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerspec"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// editNetwork plans the creation or the removal of a network, and returns its ID.
func editNetwork(p *change.Plan, req *api.DockerChange) (string, error) {
	switch req.Action {
	case api.DockerCreate:
		spec, err := specOf[network.CreateRequest](req)
		if err != nil {
			return "", err
		}
		return createNetwork(p, spec)
	case api.DockerRemove:
		return removeNetwork(p, req.Object)
	}
	return "", unknownChange(req)
}

var networkName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

func createNetwork(p *change.Plan, req *network.CreateRequest) (string, error) {
	_, encrypted := req.Options[optionEncrypted]
	edit := change.CreateNetwork{Spec: api.NetworkSpec{Name: req.Name, Internal: req.Internal, Encrypted: encrypted}, Stack: req.Labels[dockerview.StackLabel]}
	err := cmp.Or(edit.Spec.Validate(), api.ValidateLabels("network "+req.Name, req.Labels), api.Refuse(api.CodeInvalid, networkRefusals(p.After(), req)))
	if err != nil {
		return "", err
	}
	switch old := p.After().NetworkByName(req.Name); {
	case !networkName.MatchString(req.Name):
		return "", api.Errorf(api.CodeInvalid, "network name %q: use letters, digits, -, _ and ., beginning with a letter or digit", req.Name)
	case isListed(p.After(), old), req.Name == ingressName, dockerspec.Predefined(req.Name):
		return "", api.Errorf(api.CodeConflict, "network with name %s already exists", req.Name)
	case old != nil: // its last tasks are stopping
		next := *old
		next.Stack, next.CreatedAt = edit.Stack, p.Now()
		p.Add(api.Change{Network: &next})
	}
	if err := p.Apply(edit); err != nil {
		return "", err
	}
	id := string(p.After().NetworkByName(req.Name).ID)
	details := networkDetails{Labels: maps.Clone(req.Labels), Options: req.Options, Attachable: req.Attachable, IPv6: req.EnableIPv6 != nil && *req.EnableIPv6}
	if edit.Stack != "" {
		delete(details.Labels, dockerview.StackLabel)
	}
	if len(details.Labels) == 0 && details.Options[optionEncrypted] == "" && !details.Attachable && !details.IPv6 {
		p.Add(networkRecords.Delete(p.After(), id)...)
		return id, nil
	}
	record, err := networkRecords.Put(p.After(), id, &details)
	p.Add(record...)
	return id, err
}

// networkRefusals names the settings that orch's networks do not have.
func networkRefusals(snap *api.Snapshot, req *network.CreateRequest) (refusals []string) {
	refuse := func(given bool, field, why string) {
		if given {
			refusals = append(refusals, fmt.Sprintf("network %s: orch does not support %s: %s", req.Name, field, why))
		}
	}
	refuse(req.Driver != "" && req.Driver != dockerview.NetworkDriver, "Driver "+req.Driver, "all networks of the cluster have the driver overlay")
	refuse(req.Scope != "" && req.Scope != dockerview.NetworkScope, "Scope "+req.Scope, "an overlay network has the scope swarm")
	refuse(req.Ingress, "Ingress", "published ports need no network")
	refuse(req.ConfigOnly, "ConfigOnly", "networks have no settings for single nodes")
	refuse(req.ConfigFrom != nil && req.ConfigFrom.Network != "", "ConfigFrom", "networks have no settings for single nodes")
	refuse(req.EnableIPv4 != nil && !*req.EnableIPv4, "EnableIPv4 false", "every task has an IPv4 address")
	for _, name := range api.SortedKeys(req.Options) {
		refuse(name != optionEncrypted, "the option "+name, "the only option is "+optionEncrypted)
	}
	if ipam := req.IPAM; ipam != nil {
		why := "all addresses come from the cluster's pool " + snap.Cluster.Pool
		refuse(ipam.Driver != "" && ipam.Driver != "default", "IPAM.Driver "+ipam.Driver, why)
		refuse(len(ipam.Options) > 0, "IPAM.Options", why)
		refuse(slices.ContainsFunc(ipam.Config, func(c network.IPAMConfig) bool {
			return c.Subnet.IsValid() && c.Subnet != pool(snap) || c.IPRange.IsValid() || c.Gateway.IsValid() || len(c.AuxAddress) > 0
		}), "IPAM.Config (subnet, range, gateway)", why)
	}
	return refusals
}

func removeNetwork(p *change.Plan, ref string) (string, error) {
	snap := p.After()
	n, err := findNetwork(snap, ref)
	if err != nil {
		return "", err
	}
	if snap.Networks[n.ID] == nil {
		return "", api.Errorf(api.CodeDenied, "network %s stands for the published ports, and cannot be removed", n.Name)
	}
	if users := servicesOn(snap, n); len(users) > 0 {
		return "", api.Errorf(api.CodeInvalid, "network %s is in use by service %s", n.Name, users[0].Spec.Name)
	}
	next := *n
	next.Removing = true
	p.Add(append(networkRecords.Delete(snap, string(n.ID)), api.Change{Network: &next})...)
	return string(n.ID), nil
}
