package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// network connects a fabric's nodes. Paths with the same network share a fabric.
type network struct {
	name        string
	workloadMTU int // bytes
	build       []step
}

// step adds a part of a network to its fabric.
type step func(context.Context, *fabric) error

// path is one contender: a route from a host to the workload on n2.
type path struct {
	name    string
	network network
	from    string
	target  netip.AddrPort
	// sees is the host whose address the workload must see.
	sees string
	// throughN1: all packets of a connection pass n1. direct: replies bypass n1, except
	// those that end the connection.
	throughN1, direct bool
	// baseline paths are always measured. Ratios refer to the first one.
	baseline bool
}

// table is a set of paths with the same measures.
type table struct {
	title    string
	paths    []path
	measures []measure
}

const publishedPort = 8080

var (
	workload  = netip.AddrPortFrom(workloadAddr(2), workloadPort)
	published = netip.AddrPortFrom(nodeAddr(1), publishedPort)
)

// publishedPorts are the ports of the workload that n1 publishes.
var publishedPorts = []struct {
	protocol          api.Protocol
	published, target uint16
}{{api.TCP, publishedPort, workloadPort}, {api.TCP, streamPort, streamPort}, {api.UDP, echoPort, echoPort}}

// allTables returns all contenders. open is the number of idle connections in the full cluster.
func allTables(open int) []table {
	straight := network{"straight", underlayMTU, steps(routed, throughN2)}
	plain := network{"plain", underlayMTU, steps(routed, bothWaysThroughN1)}
	oneWay := network{"one-way", underlayMTU, steps(routed, thereThroughN1)}
	dnat := network{"dnat", underlayMTU, steps(routed, translated)}
	dnatVXLAN := network{"dnat-vxlan", overlayMTU, steps(overVXLAN, translated)}
	haproxy := network{"haproxy", underlayMTU, steps(routed, proxied)}
	vxlan := network{"vxlan", overlayMTU, steps(overVXLAN, proxied)}
	swarm := network{"swarm", overlayMTU, steps(overSwarmOverlay, publishedBySwarm)}
	leastOverlay := network{"least", overlayMTU, steps(underLeast)}
	orchTC := network{"orch-tc", overlayMTU, steps(orchNodes{mode: dataplane.ModeTC}.start)}
	orchXDP := network{"orch-xdp", overlayMTU, steps(readyForXDP, orchNodes{mode: dataplane.ModeXDP}.start)}
	orchDSR := network{"orch-dsr", overlayMTU, steps(orchNodes{mode: dataplane.ModeTC, dsr: true}.start)}
	orchFull := network{"orch-full", overlayMTU, steps(orchNodes{mode: dataplane.ModeTC, crowd: true}.start, openCrowd(open))}

	ingress := func(name string, n network, sees string) path {
		return path{name: name, network: n, from: clientHost, target: published, sees: sees, throughN1: true, direct: n.name == orchDSR.name}
	}
	eastWest := func(name string, n network) path {
		return path{name: name, network: n, from: workloadHost(1), target: workload, sees: workloadHost(1), baseline: n.name == plain.name}
	}
	plainRouting := path{name: plainPath, network: plain, from: clientHost, target: workload, sees: clientHost, throughN1: true, baseline: true}
	swarmAndOrch := []path{
		ingress(swarmPath, swarm, sandboxHost),
		ingress(ingressPath, orchTC, clientHost),
		ingress(directPath, orchDSR, clientHost),
		ingress(xdpPath, orchXDP, clientHost),
	}
	return []table{{
		title: "client -> n1 -> workload on n2",
		paths: slices.Concat([]path{
			plainRouting,
			{name: "plain routing, straight to n2", network: straight, from: clientHost, target: workload, sees: clientHost},
			{name: "plain routing, replies straight from n2", network: oneWay, from: clientHost, target: workload, sees: clientHost, throughN1: true, direct: true},
			ingress("iptables DNAT + masquerade", dnat, nodeHost(1)),
			ingress("iptables DNAT + masquerade, kernel VXLAN", dnatVXLAN, nodeHost(1)),
			ingress(haproxyPath, haproxy, nodeHost(1)),
			ingress("HAProxy, TCP mode, kernel VXLAN", vxlan, nodeHost(1)),
		}, swarmAndOrch, []path{ingress(fullIngressPath, orchFull, clientHost)}),
		measures: []measure{keepAlive, newConnection},
	}, {
		title:    "client -> n1 -> workload on n2",
		paths:    append([]path{plainRouting}, swarmAndOrch...),
		measures: []measure{upload, download, datagrams},
	}, {
		title: "workload on n1 -> workload on n2",
		paths: []path{
			eastWest(routedPath, plain),
			eastWest(vxlanPath, vxlan),
			eastWest(swarmOverlayPath, swarm),
			eastWest(leastPath, leastOverlay),
			eastWest(overlayPath, orchTC),
			eastWest(fullOverlayPath, orchFull),
		},
		measures: []measure{keepAlive, newConnection, stream},
	}}
}

func steps(s ...step) []step { return s }

// selectPaths returns the baselines and the matching paths, without tables that have no
// match.
func selectPaths(tables []table, only *regexp.Regexp) []table {
	var selected []table
	for _, t := range tables {
		var paths []path
		matched := false
		for _, p := range t.paths {
			match := only.MatchString(p.name)
			matched = matched || match
			if match || p.baseline {
				paths = append(paths, p)
			}
		}
		if matched {
			selected = append(selected, table{t.title, paths, t.measures})
		}
	}
	return selected
}

// routed gives each node a route to the other nodes' workloads.
func routed(ctx context.Context, f *fabric) error {
	for i := 1; i <= nodeCount; i++ {
		for j := 1; j <= nodeCount; j++ {
			if i == j {
				continue
			}
			if err := f.addRoute(ctx, nodeHost(i), workloadAddr(j), nodeAddr(j)); err != nil {
				return err
			}
		}
	}
	return nil
}

// throughN2 routes the client's packets directly to the workload's node.
func throughN2(ctx context.Context, f *fabric) error {
	return f.addRoute(ctx, clientHost, workload.Addr(), nodeAddr(2))
}

// thereThroughN1 routes the client's packets to n2 through n1.
func thereThroughN1(ctx context.Context, f *fabric) error {
	return f.addRoute(ctx, clientHost, workload.Addr(), nodeAddr(1))
}

// bothWaysThroughN1 routes packets and replies between the client and n2 through n1.
func bothWaysThroughN1(ctx context.Context, f *fabric) error {
	if err := thereThroughN1(ctx, f); err != nil {
		return err
	}
	return f.addRoute(ctx, nodeHost(2), clientAddr, nodeAddr(1))
}

// vxlanAddr and vxlanMAC return the addresses of node i's VXLAN device.
func vxlanAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 127, 0, byte(i)}) }
func vxlanMAC(i int) string      { return fmt.Sprintf("02:78:00:00:00:%02x", i) }

// overVXLAN routes between workloads through a VXLAN device on each node. Static entries
// avoid learning and resolving during the measurement.
func overVXLAN(ctx context.Context, f *fabric) error {
	const device = "vxlan0"
	for i := 1; i <= nodeCount; i++ {
		node := f.netns(nodeHost(i))
		lines := []string{
			fmt.Sprintf("link add %s address %s mtu %d type vxlan id 42 local %s dstport %d nolearning", device, vxlanMAC(i), overlayMTU, nodeAddr(i), api.OverlayPort),
			fmt.Sprintf("addr add %s/24 dev %s", vxlanAddr(i), device),
			fmt.Sprintf("link set %s up", device),
		}
		for j := 1; j <= nodeCount; j++ {
			if i != j {
				lines = append(lines,
					fmt.Sprintf("neigh add %s lladdr %s dev %s nud permanent", vxlanAddr(j), vxlanMAC(j), device),
					fmt.Sprintf("route add %s/32 via %s dev %s", workloadAddr(j), vxlanAddr(j), device))
			}
		}
		if err := ipBatch(ctx, node, lines...); err != nil {
			return err
		}
		for j := 1; j <= nodeCount; j++ {
			if i == j {
				continue
			}
			if _, err := outputIn(ctx, node, "bridge", "fdb", "append", vxlanMAC(j), "dev", device, "dst", nodeAddr(j).String(), "self", "permanent"); err != nil {
				return err
			}
		}
	}
	return nil
}

// translated publishes the workload on n1 with the fewest iptables rules that rewrite
// destination and source.
func translated(ctx context.Context, f *fabric) error {
	return f.iptables(ctx, nodeHost(1),
		fmt.Sprintf("nat -A PREROUTING -p tcp -d %s --dport %d -j DNAT --to-destination %s", published.Addr(), published.Port(), workload),
		fmt.Sprintf("nat -A POSTROUTING -p tcp -d %s --dport %d -j MASQUERADE", workload.Addr(), workload.Port()))
}

// proxied publishes the workload on n1 by HAProxy in TCP mode.
func proxied(_ context.Context, f *fabric) error {
	config, err := f.file("haproxy.cfg", fmt.Sprintf(`global
    maxconn 4096
defaults
    mode tcp
    timeout connect 5s
    timeout client 60s
    timeout server 60s
listen web
    bind %s
    server w2 %s
`, published, workload))
	if err != nil {
		return err
	}
	return f.start(nodeHost(1), exec.Command("haproxy", "-db", "-f", config))
}

// serveWorkload starts nginx (one process, answering answerBody), an iperf3 server and a UDP echo
// on n2's workload.
func serveWorkload(f *fabric) error {
	config, err := f.file("nginx.conf", fmt.Sprintf(`daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 4096; }
http {
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    keepalive_requests 1000000000;
    server {
        listen %s backlog=4096;
        location = / { return 200 "%s"; }
        location = %s { return 200 $remote_addr; }
    }
}
`, workload, strings.ReplaceAll(answerBody, "\n", `\n`), peerPath))
	if err != nil {
		return err
	}
	if err := f.start(workloadHost(2), exec.Command("nginx", "-p", f.dir, "-e", "nginx-error.log", "-c", config)); err != nil {
		return err
	}
	if err := echoDatagrams(f); err != nil {
		return err
	}
	return f.start(workloadHost(2), exec.Command("iperf3", "-s", "-B", workload.Addr().String(), "-p", fmt.Sprint(streamPort)))
}

// hostOf returns the host with this address, or "".
func hostOf(addr netip.Addr) string {
	if addr == clientAddr {
		return clientHost
	}
	if addr == sandboxOverlay {
		return sandboxHost
	}
	for i := 1; i <= nodeCount; i++ {
		switch addr {
		case nodeAddr(i), vxlanAddr(i):
			return nodeHost(i)
		case workloadAddr(i):
			return workloadHost(i)
		}
	}
	return ""
}

// dialIn returns a dial function that connects from the named namespace.
func dialIn(netns string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, proto, addr string) (conn net.Conn, err error) {
		err = inNetns(netns, func() error {
			conn, err = (&net.Dialer{}).DialContext(ctx, proto, addr)
			return err
		})
		return conn, err
	}
}
