package setup

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/packages"
	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/hostneeds"
)

// facts describe a machine before any change.
type facts struct {
	// Identity is the same for two destinations of one machine. Unlike /etc/machine-id, it differs between clones.
	Identity                 string
	Hostname                 string
	System, Kernel, Arch     string
	Distribution, SystemName string // ID and PRETTY_NAME of os-release
	Codename                 string // of the release of Ubuntu or Debian that the system is based on
	Systemd, AppArmor        bool
	// Is32Bit describes the programs. Raspberry Pi OS for 32 bits runs them on a kernel for 64.
	Is32Bit bool
	// Programs has the paths of installed programs, by name.
	Programs map[string]string
	// Versions has the versions of restic, rsync and qemu-storage-daemon, as far as they are installed.
	Versions map[string]string
	// KernelLacks names features and devices: see lookAtKernel. CmdlineFile has the kernel's command line on a Raspberry Pi.
	KernelLacks []string
	CmdlineFile string
	// Engine is the Docker Engine's version, or "" if there is none.
	Engine            string
	EngineRuns, Swarm bool
	// Version is that of the installed orch. Daemon is nil unless its daemon answers.
	Version string
	Daemon  *api.Info
	// Cluster is the ID of the machine's cluster, even if the daemon is stopped.
	Cluster string
	// Unfinished: `orch cluster create` made the cluster, and was interrupted before it had stored a context.
	Unfinished bool
	Addresses  []address
	SSHPort    int
	// Listeners has the programs that listen on ports that orch may need, by port.
	Listeners map[string]string
	Firewall  firewall
	Others    others
	FreeBytes int64
	// MemoryBytes is what the kernel can use. OwnFlows: the set-up must leave --max-flows alone.
	MemoryBytes int64
	OwnFlows    bool
	// Ahead is how far the machine's clock is ahead of this machine's.
	Ahead time.Duration
}

// address is an IPv4 address of a network interface.
type address struct {
	IP     netip.Addr
	Device string
}

// unfinishedFile exists from `orch init` until the context is stored.
const unfinishedFile = "/var/lib/orch/setup-unfinished"

// localOrch runs orch against the machine's own daemon, whatever context root has chosen there.
const localOrch = "orch --context default"

// lookScript prints one fact on each line, and changes nothing. It first waits for the steps of an interrupted run.
const lookScript = `set +e
[ ! -e ` + remote.Lock + ` ] || flock ` + remote.Lock + ` true
exec 2>/dev/null
echo identity $(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/net)
echo hostname $(uname -n)
echo uname $(uname -srm)
echo bits $(getconf LONG_BIT)
(. /etc/os-release && echo distribution $ID $PRETTY_NAME && echo codename ${UBUNTU_CODENAME:-$VERSION_CODENAME})
[ -d /run/systemd/system ] && echo systemd
grep -q Y /sys/module/apparmor/parameters/enabled && echo apparmor
for name in apt-get dnf rpm docker dockerd podman orch restic rsync ssh qemu-storage-daemon nbdfuse mkfs.xfs; do
	path=$(PATH=$PATH:/snap/bin command -v $name) && echo program $name $path
done
echo version restic $(PATH=/usr/local/bin:$PATH restic version)
echo version rsync $(rsync --version | sed -n 1p)
echo version qemu-storage-daemon $(qemu-storage-daemon --version | sed -n 1p)
echo engine $(dockerd --version)
if systemctl is-active -q docker; then
	echo engine-runs $(timeout 20 docker -H unix:///var/run/docker.sock info --format '{{.Swarm.LocalNodeState}}')
fi
echo orch $(orch version)
printf 'daemon %s\n' "$(timeout 20 ` + localOrch + ` info --format json | tr -d '\n')"
echo cluster $(grep -o '"clusterID": *"[^"]*' /var/lib/orch/node.json | cut -d '"' -f 4)
[ -e ` + unfinishedFile + ` ] && echo unfinished
ip -o -4 address show up scope global | awk '{print "address", $4, $2}'
sshd -T | grep -m 1 '^port '
ss -Hlntup '( sport = :2377 or sport = :7946 or sport = :2378 or sport = :7945 )' | awk '{print "listener", $5, $7}'
df -Pk /var/lib | awk 'NR == 2 {print "free", $4}'
` + lookAtMemory + `
` + lookAtKernel + `
` + lookAtOthers + `
` + lookAtFirewall + `
echo time $(date +%s)`

func look(ctx context.Context, host *remote.Host) (*facts, error) {
	out, err := host.Run(ctx, lookScript, nil)
	if err != nil {
		return nil, err
	}
	f, err := parseFacts(out, time.Now())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", host, err)
	}
	return f, nil
}

var (
	versionNumber = regexp.MustCompile(`\d+\.\d+[\w.]*`)
	// localDevice matches the interfaces of containers and virtual machines, which other machines do not reach.
	localDevice = regexp.MustCompile(`^(lo$|docker|br-[0-9a-f]{12}$|orch|virbr|lx[cd]br|cni|podman|flannel)`)
)

// parseFacts reads the output of lookScript, which ended at now.
func parseFacts(out string, now time.Time) (*facts, error) {
	f := &facts{Programs: map[string]string{}, Versions: map[string]string{}, Listeners: map[string]string{}, SSHPort: 22}
	for line := range strings.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if key == "daemon" && value != "" {
			if err := json.Unmarshal([]byte(value), &f.Daemon); err != nil {
				return nil, fmt.Errorf("read `orch info`: %w", err)
			}
		}
		f.readSystem(key, value, now)
		f.readServices(key, value)
		f.Firewall.read(key, value)
		f.Others.read(key, value)
	}
	if f.Daemon != nil {
		f.Cluster = f.Daemon.ClusterID
	}
	return f, nil
}

func (f *facts) readSystem(key, value string, now time.Time) {
	first, rest, _ := strings.Cut(value, " ")
	number, _ := strconv.ParseInt(value, 10, 64)
	switch key {
	case "identity":
		f.Identity = value
	case "hostname":
		f.Hostname = value
	case "uname":
		kernel, machine, _ := strings.Cut(rest, " ")
		f.System, f.Kernel, f.Arch = first, kernel, packages.Arch(machine)
	case "bits":
		f.Is32Bit = number == 32
	case "distribution":
		f.Distribution, f.SystemName = first, rest
	case "codename":
		f.Codename = value
	case "version":
		f.Versions[first] = versionNumber.FindString(rest)
	case "lacks":
		f.KernelLacks = append(f.KernelLacks, value)
	case "cmdline":
		f.CmdlineFile = value
	case "systemd":
		f.Systemd = true
	case "apparmor":
		f.AppArmor = true
	case "program":
		f.Programs[first] = rest
	case "address":
		ip, _, _ := strings.Cut(first, "/")
		if addr, err := netip.ParseAddr(ip); err == nil && !localDevice.MatchString(rest) {
			f.Addresses = append(f.Addresses, address{addr, rest})
		}
	case "free":
		f.FreeBytes = number << 10
	case "memory":
		f.MemoryBytes = number << 10
	case "time":
		f.Ahead = time.Unix(number, 0).Sub(now.Truncate(time.Second))
	}
}

func (f *facts) readServices(key, value string) {
	switch key {
	case "engine":
		f.Engine = versionNumber.FindString(value)
	case "engine-runs":
		f.EngineRuns, f.Swarm = true, value != "" && value != "inactive"
	case "orch":
		f.Version = strings.TrimPrefix(value, "orch version ")
	case "cluster":
		f.Cluster = value
	case "unfinished":
		f.Unfinished = true
	case "own-flows":
		f.OwnFlows = true
	case "port":
		f.SSHPort, _ = strconv.Atoi(value)
	case "listener": // *:2377 users:(("dockerd",pid=1,fd=3))
		local, users, _ := strings.Cut(value, " ")
		program := "the kernel"
		if parts := strings.Split(users, `"`); len(parts) > 1 {
			program = parts[1]
		}
		f.Listeners[local[strings.LastIndex(local, ":")+1:]] = program
	}
}

// ports returns the ports that the machine takes when it joins a cluster.
func (f *facts) ports() api.NodePorts {
	if f.Swarm {
		return api.NodePorts{API: api.APIPortBesideSwarm, Gossip: api.GossipPortBesideSwarm}
	}
	return api.NodePorts{API: api.DefaultAPIPort, Gossip: api.GossipPort}
}

func (f *facts) has(program string) bool { return f.Programs[program] != "" }

// older reports whether a version, such as 5.4.0-42, is before major.minor.
func older(version string, major, minor int) bool {
	return hostneeds.Parse(version).Before(hostneeds.Version{Major: major, Minor: minor})
}
