package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// checkEncryption refuses the machines that lack WireGuard, and would need it for a pair with a new machine.
func (p *plan) checkEncryption(mode api.EncryptionMode, createsCluster bool) error {
	otherwise := "run `orch cluster update --encryption off` first"
	if createsCluster {
		otherwise = "give --encryption off"
	}
	var errs []error
	for _, c := range p.changes {
		mustEncryptWith := func(other *change) bool {
			isNewPair := other != c && (c.node == nil || other.node == nil)
			return isNewPair && network.KindOfPair(c.addr, other.addr).IsEncryptedBy(mode)
		}
		if c.lacksWireGuard() && slices.ContainsFunc(p.changes, mustEncryptWith) {
			errs = append(errs, fmt.Errorf("%s: its kernel has no WireGuard, and %s: install a kernel with the module wireguard; or to accept unencrypted traffic, %s",
				c.name, network.WhyEncrypted(mode), otherwise))
		}
	}
	return errors.Join(errs...)
}

func (m *machine) lacksWireGuard() bool {
	if m.node == nil {
		return m.facts.kernelLacks(wireGuard)
	}
	return m.node.Info.Encryption != nil && m.node.Info.Encryption.Lacks != ""
}

// awaitSessions waits until the joined nodes know which of their WireGuard sessions work. A provider's firewall may close
// WireGuard's ports, which nothing shows before the join.
func (r *run) awaitSessions(ctx context.Context, p *plan) error {
	var verdict error
	follower := retry.Follower{Every: cli.ProgressInterval, Deadline: time.Now().Add(patience), Final: retry.Failed}
	end, err := follower.Run(ctx, func() (known bool, _ error) {
		res, err := cli.Call(r.cmd, r.daemon, api.CallNodes, &api.NodesRequest{})
		if err != nil {
			return false, err
		}
		known, verdict = p.judgeSessions(res.Nodes)
		return known, nil
	})
	if end == retry.Late {
		return errors.Join(fmt.Errorf("the new nodes have not reported their WireGuard sessions after %v: run `orch doctor`", patience), err)
	}
	return cmp.Or(err, verdict)
}

// judgeSessions returns an error if a joined node gets no session with a ready node. known is false while the joined nodes'
// reports are incomplete.
func (p *plan) judgeSessions(nodes []api.NodeEntry) (known bool, _ error) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n api.NodeEntry) bool { return n.State != api.NodeReady || n.Info.Encryption == nil })
	for _, n := range nodes {
		if !slices.ContainsFunc(p.changes, func(c *change) bool { return c.joins && c.addr == n.Addr }) {
			continue
		}
		report := n.Info.Encryption
		hasNoPlanYet := !network.IsTooOldForPairs(&n.Node) && !encryptsPairs(n) && slices.ContainsFunc(nodes, encryptsPairs)
		if hasNoPlanYet || slices.ContainsFunc(report.Trials, api.TunnelTrial.IsOpen) {
			return false, nil
		}
		for _, other := range nodes {
			if len(report.Trials) > 0 && slices.Contains(report.Trials[0].Silent, other.ID) {
				return true, fmt.Errorf("%s has joined, but gets no WireGuard session with %s: %s, and repeat this command", n.Hostname, other.Hostname, network.OpenTunnelPorts)
			}
		}
	}
	return true, nil
}

func encryptsPairs(n api.NodeEntry) bool { return n.Info.Encryption.Steps != api.PairSteps{} }
