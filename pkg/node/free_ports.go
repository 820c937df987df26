package node

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/node/identity"
)

// neededPort is a port without which a member does not run.
type neededPort struct {
	protocol string // tcp or udp
	addr     string // HOST:PORT
	purpose  string
	flag     string // the daemon's flag that chooses another port
}

// checkFreePorts returns an error that names each port on which a new member could not listen.
//
// The VXLAN port may be in use, because the eBPF programs take its packets before any socket does.
func (b *base) checkFreePorts(self identity.Self) error {
	gossip := netip.AddrPortFrom(self.Addr, b.ports(self).Gossip).String()
	needed := []neededPort{
		{"tcp", b.apiAddr(self), "its API", "--api-port"},
		{"tcp", gossip, "gossip", "--gossip-port"},
		{"udp", gossip, "gossip", "--gossip-port"},
	}
	if b.MetricsAddr != "" {
		needed = append(needed, neededPort{"tcp", b.MetricsAddr, "metrics", "--metrics-addr"})
	}
	var problems []error
	for _, port := range needed {
		problems = append(problems, port.try())
	}
	if err := errors.Join(problems...); err != nil {
		return api.Errorf(api.CodeConflict, "%v", err)
	}
	return nil
}

// try opens the port and closes it again.
func (p neededPort) try() error {
	socket, err := p.listen()
	if err == nil {
		return socket.Close()
	}
	if !errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("this node cannot open its port for %s (%w): check the daemon's %s", p.purpose, err, p.flag)
	}
	_, port, _ := net.SplitHostPort(p.addr) // listen has parsed the address
	return fmt.Errorf("another program uses port %s/%s, which this node needs for %s: find it with `ss -lnp --%[2]s sport = :%[1]s` and stop it, "+
		"or put another %[4]s into ORCH_OPTS in /etc/default/orch and restart orch", shell.Word(port), shell.Word(p.protocol), p.purpose, p.flag)
}

func (p neededPort) listen() (io.Closer, error) {
	if p.protocol == "udp" {
		return net.ListenPacket(p.protocol, p.addr)
	}
	return net.Listen(p.protocol, p.addr)
}
