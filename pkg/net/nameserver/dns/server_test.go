package dns_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	mdns "github.com/miekg/dns"
	"go.uber.org/goleak"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

// The addresses of tasks, which are also their IDs. The zone lacks the stranger.
const (
	webTask  = "127.0.0.2" // on networks 1 and 2
	apiTask  = "127.0.0.3" // on network 2
	inTask   = "127.0.0.4" // on network 1, which is internal
	stranger = "127.0.0.9"
)

func addrs(list ...string) []netip.Addr {
	var out []netip.Addr
	for _, a := range list {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

// blogZone has two services called web, on network 1 and on network 2.
func blogZone() *api.Zone {
	web := &api.Named{Service: "1", Name: "blog_web", Stack: "blog", Addrs: addrs("10.128.0.1"),
		Tasks: addrs("10.128.0.11", "10.128.0.12", "10.128.0.13")}
	shop := &api.Named{Service: "2", Name: "shop_web", Stack: "shop", Addrs: addrs("10.128.0.2")}
	return &api.Zone{
		Pool: netip.MustParsePrefix("10.128.0.0/10"),
		Tasks: map[api.TaskID]netip.Addr{
			webTask: netip.MustParseAddr(webTask), apiTask: netip.MustParseAddr(apiTask), inTask: netip.MustParseAddr(inTask),
		},
		Clients: map[netip.Addr]api.NameClient{
			netip.MustParseAddr(webTask): {Networks: []uint32{1, 2}},
			netip.MustParseAddr(apiTask): {Networks: []uint32{2}},
			netip.MustParseAddr(inTask):  {Networks: []uint32{1}, Inside: true},
		},
		Names: map[uint32]map[string][]*api.Named{
			1: {"web": {web}, "blog_web": {web}, "idle": {{Service: "3", Name: "blog_idle", Stack: "blog"}}},
			2: {"web": {shop}, "shop_web": {shop}, "api": {{Service: "4", Name: "shop_api", Stack: "shop", Addrs: addrs("10.128.0.3")}}},
		},
		Networks: map[string]uint32{"blog.default": 1, "shop_default": 2},
		Pool6:    netip.MustParsePrefix("fd00::/96"),
		Pointers: map[uint32]map[netip.Addr][]string{1: {
			netip.MustParseAddr("10.128.0.11"): {"web-1"}, netip.MustParseAddr("10.128.0.13"): {"web", "ei2bo29b4pbf"},
		}},
		Hosts: map[uint32]map[string][]*api.Named{1: {
			"ei2bo29b4pbf": {{Stack: "blog", Addrs: addrs("10.128.0.13")}},
			"api":          {{Stack: "blog", Addrs: addrs("10.128.0.11")}}, "web-1": {{Stack: "blog", Addrs: addrs("10.128.0.11")}},
		}},
	}
}

// change changes a client of a zone.
func change(z *api.Zone, addr string, do func(*api.NameClient)) {
	c := z.Clients[netip.MustParseAddr(addr)]
	do(&c)
	z.Clients[netip.MustParseAddr(addr)] = c
}

// node is the address of the node. It contains the process ID, so that two runs of these tests do not meet.
var node = netip.AddrFrom4([4]byte{127, 64 + byte(os.Getpid()>>16), byte(os.Getpid() >> 8), byte(os.Getpid())}).String()

// lastPort stays below the ports that the kernel gives out, so no other socket takes a port before its server starts.
var lastPort = 20000

// freePort returns a new port of host that is free for both UDP and TCP.
func freePort(t *testing.T, host string) string {
	t.Helper()
	for range 50 {
		lastPort++
		addr := net.JoinHostPort(host, fmt.Sprint(lastPort))
		packets, err := net.ListenPacket("udp", addr)
		if err != nil {
			continue
		}
		streams, err := net.Listen("tcp", addr)
		packets.Close()
		if err == nil {
			streams.Close()
			return addr
		}
	}
	t.Fatal("no port is free for both UDP and TCP")
	return ""
}

func servers(list ...string) func() ([]string, error) {
	return func() ([]string, error) { return list, nil }
}

// listen opens sockets for a task, and returns their address. The task has no network namespace.
func listen(t *testing.T, task api.TaskID) (dns.Sockets, string) {
	t.Helper()
	addr := freePort(t, node)
	packets, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	streams, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return dns.Sockets{Packets: packets, Streams: streams, Task: task}, addr
}

// listeners has the address at which a server answers each task.
type listeners map[string]string

// start is serve with only these upstreams as its configuration.
func start(t *testing.T, zone *api.Zone, upstreams ...string) (*dns.Server, listeners) {
	t.Helper()
	return serve(t, dns.Config{Upstreams: servers(upstreams...)}, zone)
}

// serve runs a server until the test ends.
func serve(t *testing.T, cfg dns.Config, zone *api.Zone) (*dns.Server, listeners) {
	t.Helper()
	cfg.Log = slog.New(slog.DiscardHandler)
	server, at := dns.New(cfg), make(listeners)
	server.Set(*zone)
	for _, task := range []string{webTask, apiTask, inTask, stranger} {
		sockets, addr := listen(t, api.TaskID(task))
		serveAt(t, server, sockets)
		at[task] = addr
	}
	return server, at
}

// serveAt answers at the sockets until stop is called or the test ends.
func serveAt(t *testing.T, server *dns.Server, sockets dns.Sockets) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(ctx, sockets, nil); err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	stop = func() { cancel(); serving.Wait() }
	t.Cleanup(stop)
	return stop
}

// query sends a query from a task.
func query(t *testing.T, network string, at listeners, from, name string, qtype uint16) *mdns.Msg {
	t.Helper()
	client := &mdns.Client{Net: network, Timeout: time.Minute}
	question := new(mdns.Msg)
	question.SetQuestion(name, qtype)
	reply, _, err := client.Exchange(question, at[from])
	if err != nil {
		t.Fatalf("query for %s from %s by %s: %v", name, from, network, err)
	}
	return reply
}

// result is a reply in a form that tests can compare.
type result struct {
	Code  string
	Addrs []netip.Addr // sorted
}

func resultOf(reply *mdns.Msg) result {
	r := result{Code: mdns.RcodeToString[reply.Rcode]}
	for _, rr := range reply.Answer {
		if a, ok := rr.(*mdns.A); ok {
			addr, _ := netip.AddrFromSlice(a.A.To4())
			r.Addrs = append(r.Addrs, addr)
		}
	}
	slices.SortFunc(r.Addrs, netip.Addr.Compare)
	return r
}

var cmpResult = cmp.Options{cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Addr{})}

func TestNames(t *testing.T) {
	_, at := start(t, blogZone())
	ok := func(list ...string) result { return result{"NOERROR", addrs(list...)} }
	tests := []struct {
		name  string
		from  string
		query string
		qtype uint16
		want  result
	}{
		{"a service", webTask, "web.", mdns.TypeA, ok("10.128.0.1")},
		{"its full name", webTask, "blog_web.", mdns.TypeA, ok("10.128.0.1")},
		{"in any case", webTask, "WeB.", mdns.TypeA, ok("10.128.0.1")},
		{"its tasks", webTask, "tasks.web.", mdns.TypeA, ok("10.128.0.11", "10.128.0.12", "10.128.0.13")},
		{"no task is ready", webTask, "tasks.idle.", mdns.TypeA, ok()},
		{"a service on the second network, with the name of a host on the first", webTask, "api.", mdns.TypeA, ok("10.128.0.3")},
		{"on one of its networks", webTask, "web.shop_default.", mdns.TypeA, ok("10.128.0.2")},
		{"on a network not shared, by its name", apiTask, "web.blog.Default.", mdns.TypeA, result{"SERVFAIL", nil}},
		{"on a network with a dot", webTask, "tasks.web.blog.default.", mdns.TypeA, ok("10.128.0.11", "10.128.0.12", "10.128.0.13")},
		{"a host", webTask, "web-1.", mdns.TypeA, ok("10.128.0.11")},
		{"one name on two networks", apiTask, "web.", mdns.TypeA, ok("10.128.0.2")},
		{"no IPv6", webTask, "web.", mdns.TypeAAAA, ok()},
		{"no other record", webTask, "web.", mdns.TypeMX, ok()},
		{"a network not shared", apiTask, "blog_web.", mdns.TypeA, result{"NXDOMAIN", nil}},
		{"tasks of a network not shared", apiTask, "tasks.blog_web.", mdns.TypeA, result{"NXDOMAIN", nil}},
		{"unknown", webTask, "nothing.", mdns.TypeA, result{"NXDOMAIN", nil}},
		{"unknown, IPv6", webTask, "nothing.", mdns.TypeAAAA, result{"NXDOMAIN", nil}},
		{"outside, without upstreams", webTask, "example.com.", mdns.TypeA, result{"SERVFAIL", nil}},
		{"outside, from an internal network", inTask, "example.com.", mdns.TypeA, result{"NXDOMAIN", nil}},
		{"a stranger", stranger, "web.", mdns.TypeA, result{"REFUSED", nil}},
		{"a stranger, outside", stranger, "example.com.", mdns.TypeA, result{"REFUSED", nil}},
	}
	for _, test := range tests {
		for _, network := range []string{"udp", "tcp"} {
			t.Run(test.name+" "+network, func(t *testing.T) {
				reply := query(t, network, at, test.from, test.query, test.qtype)
				if diff := cmp.Diff(test.want, resultOf(reply), cmpResult); diff != "" {
					t.Errorf("reply (-want +got):\n%s", diff)
				}
				if len(reply.Answer) > 0 && (reply.Answer[0].Header().Name != test.query || reply.Answer[0].Header().Ttl != 0) {
					t.Errorf("record %v, want the name in the query and a TTL of 0", reply.Answer[0])
				}
			})
		}
	}
}

func TestTasksInRandomOrder(t *testing.T) {
	_, at := start(t, blogZone())
	first := map[string]int{}
	for range 300 {
		reply := query(t, "udp", at, webTask, "tasks.web.", mdns.TypeA)
		first[reply.Answer[0].(*mdns.A).A.String()]++
	}
	// Each is expected to be first 100 times of 300. Fewer than 50 times is less likely than one in a
	// billion.
	for _, task := range []string{"10.128.0.11", "10.128.0.12", "10.128.0.13"} {
		if first[task] < 50 {
			t.Errorf("%s came first %d times of 300", task, first[task])
		}
	}
}

func TestRemovedTask(t *testing.T) {
	server, at := start(t, blogZone())
	query(t, "udp", at, webTask, "tasks.web.", mdns.TypeA)
	zone := blogZone()
	zone.Names[1]["web"][0].Tasks = addrs("10.128.0.12")
	delete(zone.Clients, netip.MustParseAddr(apiTask))
	server.Set(*zone)
	want := result{"NOERROR", addrs("10.128.0.12")}
	if diff := cmp.Diff(want, resultOf(query(t, "udp", at, webTask, "tasks.web.", mdns.TypeA)), cmpResult); diff != "" {
		t.Errorf("reply (-want +got):\n%s", diff)
	}
	if got := resultOf(query(t, "udp", at, apiTask, "web.", mdns.TypeA)); got.Code != "REFUSED" {
		t.Errorf("a removed task got %v", got)
	}
}

func TestManyTasksNeedTCP(t *testing.T) {
	zone := blogZone()
	var many []netip.Addr
	for i := range 300 {
		many = append(many, netip.AddrFrom4([4]byte{10, 128, byte(1 + i/250), byte(1 + i%250)}))
	}
	zone.Names[1]["web"][0].Tasks = many
	_, at := start(t, zone)
	reply := query(t, "udp", at, webTask, "tasks.web.", mdns.TypeA)
	reply.Compress = true // for the size of the packet
	if !reply.Truncated || reply.Len() > 512 {
		t.Errorf("over UDP: truncated %t, %d bytes", reply.Truncated, reply.Len())
	}
	got := resultOf(query(t, "tcp", at, webTask, "tasks.web.", mdns.TypeA))
	if diff := cmp.Diff(result{"NOERROR", many}, got, cmpResult); diff != "" {
		t.Errorf("over TCP (-want +got):\n%s", diff)
	}
}

// TestVeryManyTasks has more addresses than fit into the largest reply.
func TestVeryManyTasks(t *testing.T) {
	zone := blogZone()
	var many []netip.Addr
	for i := range 5000 {
		many = append(many, netip.AddrFrom4([4]byte{10, 128, byte(1 + i/250), byte(1 + i%250)}))
	}
	zone.Names[1]["web"][0].Tasks = many
	_, at := start(t, zone)
	reply := query(t, "tcp", at, webTask, "tasks.web.", mdns.TypeA)
	if n := len(reply.Answer); n < 4000 || n == len(many) || reply.Truncated {
		t.Errorf("%d addresses, marked truncated: %t", n, reply.Truncated)
	}
}

// TestGoResolver resolves a name like an application.
func TestGoResolver(t *testing.T) {
	_, at := start(t, blogZone())
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, at[webTask])
	}}
	got, err := resolver.LookupNetIP(context.Background(), "ip", "tasks.web.")
	if err != nil {
		t.Fatal(err)
	}
	for i := range got {
		got[i] = got[i].Unmap()
	}
	slices.SortFunc(got, netip.Addr.Compare)
	if diff := cmp.Diff(addrs("10.128.0.11", "10.128.0.12", "10.128.0.13"), got, cmpResult); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// upstream starts a name server outside the cluster, and returns its address.
func upstream(t *testing.T, handle mdns.HandlerFunc) string {
	t.Helper()
	addr := freePort(t, node)
	packets, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	streams, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	servers := []*mdns.Server{{PacketConn: packets, Handler: handle}, {Listener: streams, Handler: handle}}
	for _, s := range servers {
		started, ended := make(chan struct{}), make(chan struct{})
		s.NotifyStartedFunc = func() { close(started) }
		go func() {
			defer close(ended)
			_ = s.ActivateAndServe()
		}()
		<-started
		t.Cleanup(func() {
			if err := s.Shutdown(); err != nil {
				t.Errorf("stop upstream: %v", err)
			}
			<-ended
		})
	}
	return addr
}

func TestForward(t *testing.T) {
	answer := func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply := new(mdns.Msg)
		reply.SetReply(q)
		switch q.Question[0].Name {
		case "example.com.":
			reply.Answer = append(reply.Answer, record(t, "example.com. 300 IN A 192.0.2.7"))
		case "large.example.":
			for i := range 100 {
				reply.Answer = append(reply.Answer, record(t, fmt.Sprintf("large.example. 300 IN A 192.0.2.%d", i)))
			}
			if _, udp := w.RemoteAddr().(*net.UDPAddr); udp {
				reply.Truncate(512)
			}
		default:
			reply.Rcode = mdns.RcodeNameError
		}
		_ = w.WriteMsg(reply)
	}
	fails := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply := new(mdns.Msg)
		reply.SetRcode(q, mdns.RcodeServerFailure)
		_ = w.WriteMsg(reply)
	})
	closed := freePort(t, node)
	zone := blogZone()
	own := upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
		reply := new(mdns.Msg)
		reply.SetReply(q)
		reply.Answer = append(reply.Answer, record(t, "example.com. 300 IN A 192.0.2.99"))
		_ = w.WriteMsg(reply)
	})
	change(zone, apiTask, func(c *api.NameClient) { c.Upstreams = []string{own} })
	_, at := start(t, zone, closed, fails, upstream(t, answer))

	if diff := cmp.Diff(result{"NOERROR", addrs("192.0.2.99")}, resultOf(query(t, "udp", at, apiTask, "example.com.", mdns.TypeA)), cmpResult); diff != "" {
		t.Errorf("from the task's own upstream (-want +got):\n%s", diff)
	}

	if diff := cmp.Diff(result{"NOERROR", addrs("192.0.2.7")}, resultOf(query(t, "udp", at, webTask, "example.com.", mdns.TypeA)), cmpResult); diff != "" {
		t.Errorf("found (-want +got):\n%s", diff)
	}
	if got := resultOf(query(t, "udp", at, webTask, "nothing.example.", mdns.TypeA)); got.Code != "NXDOMAIN" {
		t.Errorf("not found: %v", got)
	}
	if reply := query(t, "udp", at, webTask, "large.example.", mdns.TypeA); !reply.Truncated {
		t.Error("a large reply by UDP is not marked truncated")
	}
	if got := resultOf(query(t, "tcp", at, webTask, "large.example.", mdns.TypeA)); len(got.Addrs) != 100 {
		t.Errorf("a large reply by TCP: %d addresses, want 100", len(got.Addrs))
	}
}

func record(t *testing.T, text string) mdns.RR {
	t.Helper()
	rr, err := mdns.NewRR(text)
	if err != nil {
		t.Fatal(err)
	}
	return rr
}
