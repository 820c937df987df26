package dns

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

// replies records the reply to a client.
type replies struct {
	dns.ResponseWriter
	from net.Addr
	got  *dns.Msg
}

func (r *replies) RemoteAddr() net.Addr { return r.from }

func (r *replies) WriteMsg(m *dns.Msg) error {
	r.got = m
	return nil
}

// FuzzQuery looks for queries that cause a panic or an invalid reply.
func FuzzQuery(f *testing.F) {
	task := netip.MustParseAddr("10.128.0.9")
	server := New(Config{Log: slog.New(slog.DiscardHandler), Upstreams: func() ([]string, error) { return nil, nil }})
	server.Set(api.Zone{
		Pool:    netip.MustParsePrefix("10.128.0.0/10"),
		Tasks:   map[api.TaskID]netip.Addr{"web": task},
		Clients: map[netip.Addr]api.NameClient{task: {Networks: []uint32{1}}},
		Names:   map[uint32]map[string][]*api.Named{1: {"web": {{Addrs: []netip.Addr{netip.MustParseAddr("10.128.0.1")}}}}},
	})
	for _, name := range []string{"web.", "tasks.web.", "WEB.", "example.org.", "."} {
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeANY} {
			query := new(dns.Msg).SetQuestion(name, kind)
			query.SetEdns0(1232, false)
			packet, err := query.Pack()
			if err != nil {
				f.Fatal(err)
			}
			f.Add(packet, kind == dns.TypeA)
		}
	}
	f.Fuzz(func(t *testing.T, packet []byte, udp bool) {
		query := new(dns.Msg)
		if query.Unpack(packet) != nil {
			return
		}
		w := &replies{from: &net.TCPAddr{IP: task.AsSlice()}}
		if udp {
			w.from = &net.UDPAddr{IP: task.AsSlice()}
		}
		server.serve(context.Background(), client{task: "web"}, w, query)
		if w.got == nil {
			t.Fatal("no reply")
		}
		sent, err := w.got.Pack()
		switch {
		case err != nil:
			t.Fatalf("%v\ncauses a reply that cannot be sent: %v\n%v", query, err, w.got)
		case udp && len(sent) > maxUDP:
			t.Fatalf("%v\ncauses a reply of %d bytes", query, len(sent))
		case w.got.Id != query.Id || !w.got.Response:
			t.Fatalf("%v\ncauses the reply to another query: %v", query, w.got)
		}
	})
}

// FuzzReply looks for replies of upstreams that cause a panic, cannot be forwarded, or are forwarded as
// the reply to another query.
func FuzzReply(f *testing.F) {
	query := new(dns.Msg).SetQuestion("example.org.", dns.TypeA)
	add := func(change func(reply *dns.Msg)) {
		reply := new(dns.Msg).SetReply(query)
		reply.Compress = true
		change(reply)
		packet, err := reply.Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(packet, true)
		f.Add(packet, false)
	}
	record := func(text string) dns.RR {
		rr, err := dns.NewRR(text)
		if err != nil {
			f.Fatal(err)
		}
		return rr
	}
	add(func(*dns.Msg) {})
	add(func(reply *dns.Msg) { reply.Response = false })
	add(func(reply *dns.Msg) { reply.Question[0].Name = "example.net." })
	add(func(reply *dns.Msg) {
		reply.Answer = []dns.RR{record("EXAMPLE.org. 60 IN CNAME www.example.org."), record("www.example.org. 60 IN A 192.0.2.1")}
	})
	add(func(reply *dns.Msg) {
		for range 100 {
			reply.Answer = append(reply.Answer, record(`example.org. 60 IN TXT "a long text, so that the reply exceeds a packet"`))
		}
	})
	add(func(reply *dns.Msg) { reply.SetEdns0(4096, true).Rcode = dns.RcodeBadVers })
	f.Fuzz(func(t *testing.T, packet []byte, edns bool) {
		query := query.Copy()
		if edns {
			query.SetEdns0(1232, false)
		}
		reply := new(dns.Msg)
		if reply.Unpack(packet) != nil || readdress(reply, query) != nil {
			return
		}
		for _, size := range []int{dns.MaxMsgSize, packetSize(query)} { // over TCP, over UDP
			reply.Truncate(size)
			sent, err := reply.Pack()
			if err != nil {
				t.Fatalf("%v\ncannot be sent: %v", reply, err)
			}
			read := new(dns.Msg)
			switch err := read.Unpack(sent); {
			case err != nil:
				t.Fatalf("%v\ncannot be read after it was sent: %v", reply, err)
			case len(sent) > size:
				t.Fatalf("%v\nis sent as %d bytes, limit %d", reply, len(sent), size)
			case read.Id != query.Id || !read.Response || len(read.Question) != 1 || read.Question[0] != query.Question[0]:
				t.Fatalf("%v\nis forwarded, but is not the reply to\n%v", read, query)
			}
		}
	})
}
