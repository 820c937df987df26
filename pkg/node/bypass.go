package node

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/firewall"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/ruleset"
)

// readRulesTimeout is shorter than a manager's wait for a node's answer.
const readRulesTimeout = 7 * time.Second

// bypassed answers for ports that the cluster is about to publish.
func (m *member) bypassed(ctx context.Context, req *api.BypassRequest) (*api.Bypassed, error) {
	view := m.view()
	if view == nil {
		return nil, api.Errorf(api.CodeUnavailable, "this node does not know the cluster's state yet")
	}
	return m.findBypassed(ctx, view, req.Ports), nil
}

// findBypassed returns the rules of this node's firewall that seem to guard the ports.
func (m *member) findBypassed(ctx context.Context, view *api.Snapshot, ports []api.OpenPort) *api.Bypassed {
	ctx, cancel := context.WithTimeout(ctx, readRulesTimeout)
	defer cancel()
	node := ruleset.Node{Blocked: new(network.Blocklist).Of(view)}
	if pool, err := netip.ParsePrefix(m.self.Pool); err == nil {
		node.Inside = append(node.Inside, pool)
	}
	for _, n := range view.Nodes {
		node.Inside = append(node.Inside, netip.PrefixFrom(n.Addr, n.Addr.BitLen()))
	}
	var devicesErr error
	node.Devices, devicesErr = m.clientDevices()
	rules, readErr := firewall.Read(ctx)
	found := rules.Bypassed(node, ports)
	found.Error = errorText(errors.Join(devicesErr, readErr))
	return found
}

// clientDevices returns the devices where published ports answer. The device of the default route is the first.
func (m *member) clientDevices() ([]ruleset.Device, error) {
	attachments, err := m.network.Attachments()
	if err != nil {
		return nil, err
	}
	var names []string
	public := netdev.DefaultDevice()
	for _, a := range attachments {
		if isEntrance := strings.HasPrefix(a.Program, "uplink"); isEntrance && a.Device == public {
			names = append([]string{public}, names...)
		} else if isEntrance {
			names = append(names, a.Device)
		}
	}
	return firewall.Devices(names)
}
