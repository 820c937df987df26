package node

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A copy of a node's disk has the node's key. The original is the machine at the node's recorded address.
// A copy finds that out before it starts any part of a member, or else from its first report.

// searchTimeout limits each question about the original.
const searchTimeout = 2 * time.Second

// findOriginal returns the address of another machine that runs as this node; invalid if none is found.
// The leader also finds one that has moved, or is behind a firewall. Asking it may renew the node's lease, so
// only a machine that is about to start does that.
func (b *base) findOriginal(ctx context.Context, id identity.Identity, own netip.Addr, askLeader bool) netip.Addr {
	direct, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if _, err := rpc.Identify(direct, b.apiAddr(id.Self), id.Node, id.Roots); err == nil {
		return id.Addr
	}
	if !askLeader {
		return netip.Addr{}
	}
	return b.askForOriginal(ctx, id, own)
}

// askForOriginal asks the leader through all known managers, with a report that stores nothing.
func (b *base) askForOriginal(ctx context.Context, id identity.Identity, own netip.Addr) netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	report := &api.Report{Node: id.Node, Addr: netip.AddrPortFrom(own, b.ports(id.Self).API), HeedsOriginal: api.For06}
	responses := make(chan *api.ReportResponse, len(id.Managers))
	for _, addr := range id.Managers {
		go func() {
			res, _ := rpc.Do(ctx, b.peers.Manager(addr), api.CallReport, report) // another manager may respond
			responses <- res
		}()
	}
	for range id.Managers {
		if res := <-responses; res != nil {
			return res.Original
		}
	}
	return netip.Addr{}
}

// markCopy records that this machine is a copy, unless it has left the cluster meanwhile.
func (b *base) markCopy(self identity.Self, original netip.Addr) error {
	return b.id.Update(func(id *identity.Identity) {
		if id.Node == self.Node {
			id.Copy, id.Addr = true, original
		}
	})
}

// addressedReports adds the machine's address to each report, so that the leader accepts none of a copy. An
// agent runs no task before a report was accepted.
type addressedReports struct {
	*agent.Directory
	addr    netip.AddrPort
	yieldTo func(original netip.Addr)
}

// Report implements agent.Managers.
func (a addressedReports) Report(ctx context.Context, report *api.Report) (*api.ReportResponse, error) {
	addressed := *report
	addressed.Addr, addressed.HeedsOriginal = a.addr, api.For06
	res, err := a.Directory.Report(ctx, &addressed)
	if err == nil && res.Original.IsValid() {
		a.yieldTo(res.Original)
		return nil, api.Errorf(api.CodeDenied, "the machine at %s runs as this node", res.Original)
	}
	return res, err
}

// hardwareAt describes this machine, with the interface that has addr.
func hardwareAt(addr netip.Addr) identity.Hardware {
	h := identity.Hardware{Board: boardID()}
	if uplink, err := netdev.UplinkOf(addr); err == nil {
		h.MAC = uplink.HardwareAddr.String()
	}
	return h
}

func boardID() string {
	id, _ := os.ReadFile("/sys/class/dmi/id/product_uuid") // not every machine has one
	return strings.TrimSpace(string(id))
}

func macs() (all []string) {
	interfaces, _ := net.Interfaces() // without them, the machine counts as another one
	for _, i := range interfaces {
		all = append(all, i.HardwareAddr.String())
	}
	return all
}
