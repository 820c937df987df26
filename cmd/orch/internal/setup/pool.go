package setup

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/doctor"
	"github.com/orch-dev/orch/pkg/plan/ipam"
)

// others is what a machine knows about the addresses of other machines.
type others ipam.Evidence

// lookAtOthers is a part of lookScript. The connections include this computer's, by ssh.
const lookAtOthers = `ip -4 route show table all | awk '!/ table local | dev orc/ {
	print "route", $1
	for (i = 1; i < NF; i++) if ($i == "via") print "gateway", $(i + 1)
}' | sort -u
systemctl is-active -q docker && timeout 20 docker -H unix:///var/run/docker.sock info --format '{{range .DefaultAddressPools}}engine-pool {{println .Base}}{{end}}'
cat /etc/resolv.conf /run/systemd/resolve/resolv.conf | grep '^nameserver' | tr '\t' ' '
ss -Htn state established | awk '{sub(/:[0-9]+$/, "", $4); print "peer", $4}' | sort -u`

func (o *others) read(key, value string) {
	network, _ := netip.ParsePrefix(value)
	addr, _ := netip.ParseAddr(strings.Trim(value, "[] "))
	if addr = addr.Unmap(); addr.Is4() {
		network = netip.PrefixFrom(addr, addr.BitLen())
	}
	if !network.Addr().Is4() {
		return
	}
	switch key {
	case "route":
		o.Networks = append(o.Networks, api.UsedNetwork{Prefix: network, By: "the route " + value})
	case "engine-pool":
		o.Networks = append(o.Networks, api.UsedNetwork{Prefix: network, By: "Docker's default-address-pools " + value})
	case "gateway":
		o.Machines = append(o.Machines, api.UsedAddr("the gateway", addr))
	case "nameserver":
		o.Machines = append(o.Machines, api.UsedAddr("the name server", addr))
	case "peer":
		o.Peers = append(o.Peers, api.UsedAddr("the connected machine", addr))
	}
}

// placePool compares the pool with what the new machines know, and notes clashes. For a new cluster without a
// pool, it chooses one that suits all machines: `orch init` sees only the first.
func (p *plan) placePool(pool netip.Prefix, newCluster bool) {
	var all ipam.Evidence
	for _, c := range p.changes {
		if c.node == nil {
			o := c.facts.Others
			all.Networks, all.Machines, all.Peers = append(all.Networks, o.Networks...), append(all.Machines, o.Machines...), append(all.Peers, o.Peers...)
		}
	}
	if newCluster && pool.IsValid() {
		p.pool = pool.String()
	} else if newCluster {
		chosen, why, _ := ipam.ChoosePool(all.Networks, slices.Concat(all.Machines, all.Peers)) // `orch init` or `orch join` reports the error
		if pool, _ = netip.ParsePrefix(chosen); why != "" {
			p.pool = chosen
			p.note("Tasks get addresses from %s, because the default %s may overlap with %s.", chosen, api.DefaultPool, why)
		}
	}
	facts := all.Examine(pool, nil)
	for _, f := range doctor.Pool(facts) {
		if newCluster {
			f.Do = "choose another pool with " + strings.TrimSpace("--pool "+shell.Word(facts.Free))
		}
		p.note("Warning: %s. What to do: %s.", f.Found, f.Do)
	}
}
