package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// A fabric has a switch, the nodes n1..n3, a client, and one workload behind each node.
// Each contender gets its own fabric, without the hooks, routes and programs of the others.
const nodeCount = 3

// Hosts of the fabric. Namespaces are named after them.
const (
	switchHost = "switch"
	clientHost = "client"
)

func nodeHost(i int) string     { return fmt.Sprintf("n%d", i) }
func workloadHost(i int) string { return fmt.Sprintf("w%d", i) }

var (
	// pool has the workloads' addresses. The nodes' addresses are in TEST-NET-1.
	pool       = netip.MustParsePrefix("10.128.0.0/10")
	clientAddr = netip.MustParseAddr("192.0.2.100")
	// gateway is the next hop of every workload. No interface has this address.
	gateway = netip.MustParseAddr("169.254.1.1")
)

func nodeAddr(i int) netip.Addr     { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}) }
func workloadAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 128, 0, byte(i)}) }

// endpointMAC returns the hardware address of the veth end with address addr, or of its
// peer for the gateway.
func endpointMAC(addr netip.Addr) string {
	mac := api.EndpointMAC(addr)
	return net.HardwareAddr(mac[:]).String()
}

const (
	uplink       = "eth0" // of nodes, the client and workloads
	taskDevice   = "task" // the node's side of its workload's veth
	underlayMTU  = 1500
	overlayMTU   = underlayMTU - api.OverlayOverhead
	workloadPort = 80
	streamPort   = 5201
	echoPort     = 7 // UDP
)

// fabric is a fabric with its running programs.
type fabric struct {
	prefix string // of the namespaces' names
	dir    string // files of the programs
	hosts  []string
	procs  []*exec.Cmd
	// closers remove everything other than namespaces, processes and files in dir.
	closers []func() error
}

// netns is the name of a host's network namespace.
func (f *fabric) netns(host string) string { return f.prefix + host }

// newFabric creates namespaces, links and addresses. Contenders add the routes. workloadMTU
// is in bytes. The caller must close the fabric, also after an error.
func newFabric(ctx context.Context, name string, workloadMTU int) (*fabric, error) {
	f := &fabric{prefix: fmt.Sprintf("%s%d-%s-", netnsPrefix, os.Getpid(), name)}
	dir, err := os.MkdirTemp("", f.prefix)
	if err != nil {
		return f, fmt.Errorf("make directory: %w", err)
	}
	f.dir = dir
	hosts := []string{switchHost, clientHost}
	for i := 1; i <= nodeCount; i++ {
		hosts = append(hosts, nodeHost(i), workloadHost(i))
	}
	for _, host := range hosts {
		if err := f.addHost(ctx, host); err != nil {
			return f, err
		}
	}
	if err := f.addSwitch(ctx); err != nil {
		return f, err
	}
	for i := 1; i <= nodeCount; i++ {
		if err := f.addWorkload(ctx, i, workloadMTU); err != nil {
			return f, err
		}
	}
	return f, nil
}

// addHost creates a namespace.
func (f *fabric) addHost(ctx context.Context, host string) error {
	f.hosts = append(f.hosts, host)
	if out, err := exec.CommandContext(ctx, "ip", "netns", "add", f.netns(host)).CombinedOutput(); err != nil {
		return fmt.Errorf("add network namespace %s: %w: %s", f.netns(host), err, tail(string(out)))
	}
	err := setSysctls(f.netns(host),
		"ipv6/conf/all/disable_ipv6=1", "ipv6/conf/default/disable_ipv6=1", // no router solicitations while measuring
		"ipv4/conf/all/rp_filter=0", "ipv4/conf/default/rp_filter=0",
		"ipv4/conf/all/send_redirects=0", "ipv4/conf/default/send_redirects=0",
		"ipv4/conf/all/accept_redirects=0", "ipv4/conf/default/accept_redirects=0",
		"ipv4/ip_local_port_range=1024 65535", "ipv4/tcp_tw_reuse=1", // for thousands of new connections per second
		"ipv4/conf/all/arp_ignore=1")
	if err != nil {
		return err
	}
	return ipBatch(ctx, f.netns(host), "link set lo up")
}

// addSwitch connects the nodes and the client with a switch that filters nothing.
func (f *fabric) addSwitch(ctx context.Context) error {
	if err := setSysctls(f.netns(switchHost), "bridge/bridge-nf-call-iptables=0"); err != nil {
		return err
	}
	if err := ipBatch(ctx, f.netns(switchHost),
		"link add br0 type bridge stp_state 0 forward_delay 0 mcast_snooping 0", "link set br0 up"); err != nil {
		return err
	}
	for i := 1; i <= nodeCount; i++ {
		if err := f.plug(ctx, nodeHost(i), nodeAddr(i)); err != nil {
			return err
		}
		if err := setSysctls(f.netns(nodeHost(i)), "ipv4/ip_forward=1"); err != nil {
			return err
		}
	}
	return f.plug(ctx, clientHost, clientAddr)
}

// plug connects a host to the switch. The host's card takes whole buffers, the switch sends packets of
// the MTU, and the receiving card merges them.
func (f *fabric) plug(ctx context.Context, host string, addr netip.Addr) error {
	if err := ipBatch(ctx, "", fmt.Sprintf("link add %s netns %s mtu %d type veth peer name %s netns %s",
		uplink, f.netns(host), underlayMTU, host, f.netns(switchHost))); err != nil {
		return err
	}
	return errors.Join(
		inNetns(f.netns(switchHost), func() error { return netdev.SetSegmenting(host) }),
		inNetns(f.netns(host), func() error { return netdev.SetGRO(uplink, true) }),
		ipBatch(ctx, f.netns(switchHost), fmt.Sprintf("link set %s master br0 up", host)),
		ipBatch(ctx, f.netns(host), fmt.Sprintf("addr add %s/24 dev %s", addr, uplink), "link set "+uplink+" up"))
}

// addWorkload creates the workload behind node i. It has one address without a subnet, and
// its gateway is a static neighbour entry.
func (f *fabric) addWorkload(ctx context.Context, i, mtu int) error {
	node, workload := f.netns(nodeHost(i)), f.netns(workloadHost(i))
	if err := ipBatch(ctx, "", fmt.Sprintf("link add %s netns %s address %s mtu %d type veth peer name %s netns %s address %s mtu %d",
		uplink, workload, endpointMAC(workloadAddr(i)), mtu, taskDevice, node, endpointMAC(gateway), mtu)); err != nil {
		return err
	}
	if err := ipBatch(ctx, node, "link set "+taskDevice+" up",
		fmt.Sprintf("neigh add %s lladdr %s dev %s nud permanent", workloadAddr(i), endpointMAC(workloadAddr(i)), taskDevice),
		fmt.Sprintf("route add %s/32 dev %s", workloadAddr(i), taskDevice)); err != nil {
		return err
	}
	return ipBatch(ctx, workload, fmt.Sprintf("addr add %s/32 dev %s", workloadAddr(i), uplink), "link set "+uplink+" up",
		fmt.Sprintf("neigh add %s lladdr %s dev %s nud permanent", gateway, endpointMAC(gateway), uplink),
		fmt.Sprintf("route add default via %s dev %s onlink", gateway, uplink))
}

// addRoute routes host's packets for dst through the node via.
func (f *fabric) addRoute(ctx context.Context, host string, dst, via netip.Addr) error {
	return ipBatch(ctx, f.netns(host), fmt.Sprintf("route add %s/32 via %s dev %s", dst, via, uplink))
}

// file writes a program's configuration into the fabric's directory.
func (f *fabric) file(name, content string) (string, error) {
	path := filepath.Join(f.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		return "", fmt.Errorf("write %s: %w", name, err)
	}
	return path, nil
}

// start runs a program in host's namespace until the fabric is closed.
func (f *fabric) start(host string, cmd *exec.Cmd) error {
	log, err := os.Create(filepath.Join(f.dir, fmt.Sprintf("%s-%s.log", host, filepath.Base(cmd.Path))))
	if err != nil {
		return fmt.Errorf("make log file: %w", err)
	}
	defer log.Close() // the program has its own descriptor
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	cmd.Stderr = log
	if err := startIn(f.netns(host), cmd); err != nil {
		return err
	}
	f.procs = append(f.procs, cmd)
	return nil
}

// startPart starts a process of this benchmark, and returns the line with which it reports that it is
// ready. The process has its own mount namespace, so a BPF file system with pins vanishes with it.
func (f *fabric) startPart(host, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if _, err := cmd.StdinPipe(); err != nil { // stays open until the fabric is closed
		return "", fmt.Errorf("make pipe: %w", err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return "", fmt.Errorf("make pipe: %w", err)
	}
	if err := f.start(host, cmd); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("ended after %q%s", line, f.logs())
	}
	return line, nil
}

// logs returns the last output of the fabric's programs.
func (f *fabric) logs() string {
	var all strings.Builder
	paths, _ := filepath.Glob(filepath.Join(f.dir, "*.log"))
	for _, path := range paths {
		if content, _ := os.ReadFile(path); len(content) > 0 {
			fmt.Fprintf(&all, "\n%s: %s", filepath.Base(path), tail(string(content)))
		}
	}
	return all.String()
}

// close stops the programs and removes the namespaces and files.
func (f *fabric) close() error {
	var errs []error
	for _, c := range f.closers {
		errs = append(errs, c())
	}
	for _, cmd := range f.procs {
		_ = cmd.Process.Kill() // fails only if it has exited
		_ = cmd.Wait()         // reports the kill
	}
	for _, host := range f.hosts {
		if _, err := os.Stat(filepath.Join(netnsDir, f.netns(host))); err != nil {
			continue // never created
		}
		if out, err := exec.Command("ip", "netns", "del", f.netns(host)).CombinedOutput(); err != nil {
			errs = append(errs, fmt.Errorf("delete network namespace %s: %w: %s", f.netns(host), err, tail(string(out))))
		}
	}
	if f.dir != "" {
		errs = append(errs, os.RemoveAll(f.dir))
	}
	return errors.Join(errs...)
}
