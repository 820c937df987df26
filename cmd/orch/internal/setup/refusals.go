package setup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

const (
	minFreeBytes = 1 << 30
	// maxSkew is the difference between clocks at which `orch doctor` fails.
	maxSkew = time.Minute
)

// refusals returns all reasons why the machines cannot form the cluster.
func (s *situation) refusals() error {
	var errs []error
	for i, m := range s.machines {
		if m.node != nil {
			continue
		}
		reasons := append(m.facts.unfit(), m.conflicts(s.machines[:i])...)
		if m.facts.Swarm && s.vxlanPort == api.OverlayPort {
			reasons = append(reasons, api.SwarmHasVXLANPort(s.vxlanPort).Error())
		}
		if why := s.membership(m.facts); why != "" {
			reasons = []string{why}
		}
		for _, why := range reasons {
			errs = append(errs, fmt.Errorf("%s: %s", m.name, why))
		}
	}
	return errors.Join(errs...)
}

// membership refuses a machine that is in a cluster, but is no working node of this one.
func (s *situation) membership(f *facts) string {
	switch {
	case f.Cluster == "":
		return ""
	case f.Cluster != s.cluster:
		return fmt.Sprintf("it is already in a cluster (%s): take it out with `orch leave` there, or get access to that cluster with `orch context create NAME --ssh MACHINE`",
			humanize.ShortID(f.Cluster))
	case f.Daemon == nil:
		return "it is in this cluster, but its daemon does not answer: run `systemctl start orch` there"
	}
	return "it was removed from this cluster: run `orch leave --force` there"
}

// unfit returns the reasons why a machine cannot be a node.
func (f *facts) unfit() (reasons []string) {
	if f.System != "Linux" {
		return []string{"it runs " + f.System + ", and a node needs Linux"}
	}
	refuse := func(applies bool, format string, args ...any) {
		if applies {
			reasons = append(reasons, fmt.Sprintf(format, args...))
		}
	}
	refuse(older(f.Kernel, 5, 10), "its kernel %s is too old: orch needs 5.10 or newer", f.Kernel)
	known := f.Arch == "amd64" || f.Arch == "arm64"
	refuse(!known, "its architecture is %s: orch needs amd64 or arm64", f.Arch)
	refuse(known && f.Is32Bit, "it runs a 32-bit system on a 64-bit kernel: install the system's 64-bit edition")
	refuse(!f.Systemd, "it does not run systemd: install orch by hand, and start `orch daemon` with its init system")
	refuse(len(f.Addresses) == 0, "`ip address` shows no IPv4 address, which a node needs")
	refuse(f.FreeBytes < minFreeBytes, "only %d MiB are free in /var/lib: free at least 1 GiB", f.FreeBytes>>20)
	switch {
	case strings.HasPrefix(f.Programs["docker"], "/snap/"):
		refuse(true, "its Docker Engine is a snap, which cannot mount orch's files: remove it with `snap remove docker`")
	case f.Engine != "":
		refuse(older(f.Engine, 20, 10), "its Docker Engine %s is too old: upgrade it to 20.10 or newer", f.Engine)
	case f.has("docker") && f.has("podman"):
		refuse(true, "its docker command is Podman, and orch needs a Docker Engine: remove the package podman-docker")
	default:
		refuse(f.enginePackages() == nil, "it has no Docker Engine, and orch knows no package of %s for one: install the engine first, as https://docs.docker.com/engine/install/ describes", f.SystemName)
	}
	for _, port := range []uint16{f.ports().API, f.ports().Gossip} {
		program := f.Listeners[fmt.Sprint(port)]
		refuse(program != "" && program != "orch", "%s uses port %d, which orch needs: free the port", program, port)
	}
	return reasons
}

// conflicts returns the reasons why a new machine cannot be in a cluster with these others.
func (m *machine) conflicts(others []*machine) (reasons []string) {
	f, compared := m.facts, false
	for _, o := range others {
		switch {
		case o.facts != nil && o.facts.Identity == f.Identity:
			return []string{"it is the same machine as " + o.name + ": name each machine once"}
		case o.down() && (o.hostname() == f.Hostname || slices.Contains(m.candidates(), o.node.Addr)):
			reasons = append(reasons, fmt.Sprintf("the node %s, which is down, has the same name or address: remove it with `orch node rm %[1]s`", shell.Word(o.hostname())))
		case o.hostname() == f.Hostname:
			reasons = append(reasons, fmt.Sprintf("%s has the host name %s too: give it its own with `hostnamectl set-hostname NAME`", o.name, f.Hostname))
		case o.facts != nil && f.nodeID() != "" && o.facts.nodeID() == f.nodeID():
			reasons = append(reasons, "it is a copy of "+o.name+", with the same identity: stop orch there, and delete only /var/lib/orch/node.json")
		}
		if o.facts != nil && !compared {
			compared = true
			if skew := (f.Ahead - o.facts.Ahead).Abs(); skew > maxSkew {
				reasons = append(reasons, fmt.Sprintf("its clock and that of %s differ by %v: run `timedatectl set-ntp true` on both", o.name, skew))
			}
		}
	}
	return reasons
}

func (f *facts) nodeID() api.NodeID {
	if f.Daemon == nil {
		return ""
	}
	return f.Daemon.Node.ID
}
