package nameserver

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/ebpf"
	mdns "github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// The process renews an idle address without the daemon. It asks the task's own server, in the task's namespace.
func TestAnIdleAddressIsRenewed(t *testing.T) {
	n := newNode(t)
	pins, resolved := pinCallMaps(t)
	n.serveInTask("127.0.0.1:53", "198.51.100.1")
	zone := zoneWith("10.128.0.1")
	web := zone.Tasks["web"]
	reach := &api.PlanReach{ID: "web", Tasks: []netip.Addr{web}, Names: []api.Target{{Host: "*.example.com"}}}
	zone.Clients[web] = api.NameClient{Upstreams: []string{"127.0.0.1:53"}, Reach: reach}
	n.daemon.Configure(Settings{ResolvConf: os.DevNull, Pins: pins})
	must(t, n.daemon.SetReaches([]*api.PlanReach{reach}))
	n.daemon.Set(zone)
	conn, err := n.dial("udp")
	must(t, err)
	defer conn.Close()
	_, _, err = (&mdns.Client{Timeout: long}).ExchangeWithConn(new(mdns.Msg).SetQuestion("api.example.com.", mdns.TypeA), conn)
	must(t, err)

	var key bpf.OrchResolvedKey
	var entry bpf.OrchResolved
	must(t, resolved.NextKey(nil, &key))
	must(t, resolved.Lookup(&key, &entry))
	const halfADay = 12 * 3600 // ticks
	lookedUp := entry.Seen
	entry.Seen -= halfADay
	must(t, resolved.Put(&key, &entry))
	n.ends(n.startProcess(long), "exit status 0")
	await(t, "the renewal", func() bool { return resolved.Lookup(&key, &entry) == nil && int32(entry.Seen-lookedUp) >= 0 })
}

// pinCallMaps makes the maps of a dataplane.CallLog in a file system of their own.
func pinCallMaps(t *testing.T) (pins dataplane.CallPins, resolved *ebpf.Map) {
	spec, err := bpf.LoadOrch()
	must(t, err)
	dir := t.TempDir()
	must(t, unix.Mount("bpf", dir, "bpf", 0, ""))
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	pin := func(name string) *ebpf.Map {
		m, err := ebpf.NewMap(spec.Maps[name])
		must(t, err)
		t.Cleanup(func() { m.Close() })
		must(t, m.Pin(filepath.Join(dir, name)))
		return m
	}
	pin(bpf.OrchMapCalls)
	return dataplane.CallPins{Calls: filepath.Join(dir, bpf.OrchMapCalls), Resolved: filepath.Join(dir, bpf.OrchMapResolved)}, pin(bpf.OrchMapResolved)
}

// serveInTask starts a name server in the task's namespace, for which every name has one address.
func (n *node) serveInTask(at, addr string) {
	var packets net.PacketConn
	must(n.t, netdev.Do(n.netns, func() (err error) {
		packets, err = net.ListenPacket("udp", at)
		return err
	}))
	n.t.Cleanup(func() { packets.Close() })
	go mdns.ActivateAndServe(nil, packets, mdns.HandlerFunc(func(w mdns.ResponseWriter, query *mdns.Msg) {
		reply := new(mdns.Msg).SetReply(query)
		header := mdns.RR_Header{Name: query.Question[0].Name, Rrtype: mdns.TypeA, Class: mdns.ClassINET}
		reply.Answer = []mdns.RR{&mdns.A{Hdr: header, A: net.ParseIP(addr)}}
		w.WriteMsg(reply)
	}))
}
