package deployers

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/orch-dev/orch/pkg/api"
)

// firstFreePort is the lowest port that a deployer may publish without a grant.
const firstFreePort = 1024

// ports allows the ports that neither the system, nor orch, nor another stack has.
func (j *judge) ports(ports []api.Port) {
	for _, p := range ports {
		if p.Published != 0 && (p.Published < firstFreePort || j.clusterPort(p.Published) || j.othersPublish(p)) {
			j.need(api.GrantPort.Of(strconv.Itoa(int(p.Published))), "publish port %d, which is reserved or in use", p.Published)
		}
	}
}

func (j *judge) clusterPort(port uint16) bool {
	c := j.snap.Cluster
	used := []uint16{api.GossipPort, api.TunnelPort, api.TunnelPort + 1, cmp.Or(c.VXLANPort, api.OverlayPort)}
	if c.UI != nil {
		used = append(used, c.UI.Port)
	}
	for _, n := range j.snap.Nodes {
		used = append(used, n.APIPort, n.GossipPort)
	}
	return slices.Contains(used, port)
}

// othersPublish ignores addresses and nodes: a port for one address would take clients from a port for all.
func (j *judge) othersPublish(p api.Port) bool {
	same := func(o api.Port) bool { return o.Published == p.Published && o.Protocol == p.Protocol }
	return slices.ContainsFunc(j.others(), func(svc *api.Service) bool {
		return slices.ContainsFunc(svc.Ports, same) || slices.ContainsFunc(svc.Spec.Ports, same)
	})
}
