package dns_test

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	mdns "github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/need"
)

// namespace starts a process in a network namespace of its own, and returns the namespace's path.
func namespace(t *testing.T) string {
	t.Helper()
	need.Root(t)
	need.Program(t, "ip")
	need.Program(t, "ss")
	cmd := exec.Command("cat") // ends with this process
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatalf("new network namespace (tests need root): %v", err)
	}
	t.Cleanup(func() {
		stdin.Close()
		_ = cmd.Wait()
	})
	path := fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid)
	if err := netdev.Do(path, func() error { return exec.Command("ip", "link", "set", "lo", "up").Run() }); err != nil {
		t.Fatal(err)
	}
	return path
}

// ask sends a query from a network namespace.
func ask(t *testing.T, netns, server, name string) (r result, err error) {
	t.Helper()
	doErr := netdev.Do(netns, func() error {
		client := mdns.Client{Timeout: time.Minute}
		conn, dialErr := client.Dial(server)
		if dialErr != nil {
			return dialErr
		}
		defer conn.Close()
		reply, _, askErr := client.ExchangeWithConn(new(mdns.Msg).SetQuestion(name, mdns.TypeA), conn)
		if err = askErr; err == nil {
			r = resultOf(reply)
		}
		return nil
	})
	if doErr != nil {
		t.Fatal(doErr)
	}
	return r, err
}

// TestInside has two tasks that ask the name server inside their network namespaces. One runs a name
// server of its own, and has it as its upstream.
func TestInside(t *testing.T) {
	plain, resolver := namespace(t), namespace(t)
	var own string
	if err := netdev.Do(resolver, func() error {
		own = upstream(t, func(w mdns.ResponseWriter, q *mdns.Msg) {
			reply := new(mdns.Msg).SetReply(q)
			reply.Answer = append(reply.Answer, record(t, q.Question[0].Name+" 300 IN A 192.0.2.99"))
			_ = w.WriteMsg(reply)
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	server := dns.New(dns.Config{Do: netdev.Do, Upstreams: servers(), Log: slog.New(slog.DiscardHandler)})
	zone := blogZone()
	zone.Tasks = map[api.TaskID]netip.Addr{"web": netip.MustParseAddr(webTask), "api": netip.MustParseAddr(apiTask)}
	change(zone, apiTask, func(c *api.NameClient) { c.Upstreams = []string{own} })
	server.Set(*zone)
	join := func(task api.TaskID, netns string) (stop func()) {
		packets, streams, err := netdev.ListenDNS(netns)
		if err != nil {
			t.Fatal(err)
		}
		return serveAt(t, server, dns.Sockets{Packets: packets, Streams: streams, Task: task, NetNS: netns})
	}
	stop := join("web", plain)
	join("api", resolver)
	for _, test := range []struct {
		netns, name string
		want        result
	}{
		{plain, "web.", result{"NOERROR", addrs("10.128.0.1")}},
		{resolver, "web.", result{"NOERROR", addrs("10.128.0.2")}},
		{resolver, "example.com.", result{"NOERROR", addrs("192.0.2.99")}},
		{plain, "example.com.", result{"SERVFAIL", nil}},
	} {
		got, err := ask(t, test.netns, "127.0.0.11:53", test.name)
		if diff := cmp.Diff(test.want, got, cmpResult); diff != "" || err != nil {
			t.Errorf("%s (-want +got):\n%s%v", test.name, diff, err)
		}
	}
	stop()
	if open := listening(t, plain); open != "" {
		t.Errorf("after Serve, sockets are open:\n%s", open)
	}
}

// listening lists the servers in a network namespace.
func listening(t *testing.T, netns string) (out string) {
	t.Helper()
	if err := netdev.Do(netns, func() error {
		text, err := exec.Command("ss", "-Hlntu").CombinedOutput()
		out = string(text)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return out
}
