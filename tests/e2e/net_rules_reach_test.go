package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/lab"
)

// What the service caller may call, and what it may not. All addresses are those of the lab's client.
const (
	listedServer, unlistedServer = friend4 + ":9000", stranger4 + ":9000"
	listedName, unlistedName     = "api.example.test", "secret.example.test"
	belowWildcard                = "a.b.cdn.test"

	callerReach = "db:8080," + listedServer + "," + listedServer + "/udp," + listedName + ":9000,*.cdn.test:9000"
)

var worldNames = map[string][]string{
	listedName: {formerFriend}, belowWildcard: {blocked4, blocked6}, unlistedName: {stranger4}, "cdn.test": {stranger4},
	publicName: {hasty4}, lanName: {lab.ClientAddr.String()},
}

// world is the internet of a lab: a name server, and a web server at the port 9000 of all the client's addresses.
type world struct {
	mu   sync.Mutex
	seen []string // the names of queries, and the addresses at which requests arrived
}

func (w *world) note(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = append(w.seen, what)
}

func (w *world) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = nil
}

// neverSaw checks that nothing with these beginnings has arrived.
func (w *world) neverSaw(t *testing.T, beginnings ...string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, seen := range w.seen {
		if slices.ContainsFunc(beginnings, func(b string) bool { return strings.HasPrefix(seen, b) }) {
			t.Errorf("%s has left the cluster", seen)
		}
	}
}

func (c *cluster) startWorld(t *testing.T) *world {
	t.Helper()
	w := &world{}
	c.serve(t, ":9000", func(_ http.ResponseWriter, r *http.Request) {
		w.note(fmt.Sprint(r.Context().Value(http.LocalAddrContextKey)))
	})
	c.serveNames(t, func(name string) []string {
		w.note(name)
		return worldNames[name]
	})
	return w
}

func (r rulesLab) caller(t *testing.T) origin {
	return origin{vantage: r.inside(t, r.mustServe(t, "rules_caller")[0])}
}

// isRefused checks that each call fails at once.
func (o origin) isRefused(t *testing.T, targets ...string) {
	t.Helper()
	for _, target := range targets {
		want := syscall.ECONNREFUSED
		if strings.HasSuffix(target, "/udp") {
			want = syscall.EHOSTUNREACH
		}
		if err := o.call(target, requestTime); !errors.Is(err, want) {
			t.Errorf("a task calls %s: %v, want %v", target, err, want)
		}
	}
}

// listed returns what caller may call, once it has looked up the names.
func (r rulesLab) listed(t *testing.T) []string {
	return []string{
		at(r.vip(t, "rules_db"), probeTarget), at(r.mustServe(t, "rules_db")[0].Endpoint.Addr.String(), probeTarget),
		listedServer, at(formerFriend, 9000), at(blocked4, 9000), at(blocked6, 9000),
	}
}

func (r rulesLab) unlisted(t *testing.T) []string {
	slow := at(r.vip(t, "rules_slow"), probeTarget)
	return append([]string{
		slow, slow + "/udp", at(r.mustServe(t, "rules_slow")[0].Endpoint.Addr.String(), probeTarget), at(r.vip(t, "rules_db"), probeTarget) + "/udp",
		unlistedServer, unlistedServer + "/udp", at(stranger6, 9000), at(lab.ClientAddr.String(), 53) + "/udp",
	}, r.entries(friend4, openPort, 80, 2377)...)
}

func (r rulesLab) reach(t *testing.T) {
	task, caller := r.mustServe(t, "rules_caller")[0], r.caller(t)
	caller.isRefused(t, at(formerFriend, 9000)) // no lookup has given it out yet
	for _, host := range []string{"db:8080", listedServer, listedName + ":9000", belowWildcard + ":9000"} {
		if resp := r.ask(t, task, "/fetch", url.Values{"url": {"http://" + host + "/whoami"}}); resp.StatusCode != http.StatusOK {
			t.Errorf("the task calls %s: %s", host, resp.Status)
		}
	}
	for _, name := range []string{unlistedName, "cdn.test", "slow"} {
		if got := r.resolve(t, task, name); !got.NotFound {
			t.Errorf("the task resolves %s: %+v", name, got)
		}
	}
	caller.reaches(t, r.listed(t)...)
	caller.isRefused(t, r.unlisted(t)...)
	db := origin{vantage: r.inside(t, r.mustServe(t, "rules_db")[0])}
	db.isRefused(t, listedServer, at(formerFriend, 9000), at(task.Endpoint.Addr.String(), probeTarget))
	r.world.neverSaw(t, unlistedName, "cdn.test", "slow", unlistedServer)
}

// firstPacket starts tasks that call at once: of a new service on each node, and of `orch run`.
func (r rulesLab) firstPacket(t *testing.T) {
	r.do(t, nil, "deploy", "--detach", "-c", "early.yaml", "early")
	r.fail(t, []string{"connection refused"}, "run", "rules_caller", "get", "http://"+unlistedServer)
	r.do(t, nil, "run", "rules_caller", "get", "http://"+listedName+":9000")
	await(t, patience, "each task says that it was refused", func() error {
		out, err := r.try(t, "service", "logs", "early_once")
		if err == nil && strings.Count(out, "connection refused") != len(r.names()) {
			err = errors.New(out)
		}
		return err
	})
	r.world.neverSaw(t, unlistedServer)
}

// netAdmin does in a task's namespace what NET_ADMIN permits: it sends with the addresses of others.
func (r rulesLab) netAdmin(t *testing.T) {
	var server net.PacketConn
	mustDo(t, r.InClient(func() (err error) {
		server, err = net.ListenPacket("udp4", ":9000")
		return err
	}))
	defer server.Close()
	caller := r.caller(t)
	send := func(from, to, text string) {
		conn, err := origin{caller.vantage, from}.dial(t.Context(), "udp", to)
		mustDo(t, err)
		defer conn.Close()
		_, err = conn.Write([]byte(text))
		mustDo(t, err)
	}
	ip := func(args ...string) { mustDo(t, caller.in(exec.CommandContext(t.Context(), "ip", args...).Run)) }
	// The tasks of web have no reach, and one of them is on the same node.
	for _, addr := range append(addresses(r.mustServe(t, "rules_web")), r.find("n2").Addr.String(), hasty4) {
		ip("address", "add", addr, "dev", "eth0")
		send(addr, unlistedServer, "from "+addr)
		ip("address", "del", addr+"/32", "dev", "eth0")
	}
	send("", listedServer, "allowed")
	mustDo(t, server.SetDeadline(time.Now().Add(requestTime)))
	first := make([]byte, 100)
	if n, _, err := server.ReadFrom(first); string(first[:n]) != "allowed" {
		t.Errorf("the first datagram outside is %q, want the allowed one: %v", first[:n], err)
	}
}

func (r rulesLab) stricterReach(t *testing.T) {
	caller, db := r.caller(t), r.listed(t)[:2]
	open := []*stream{caller.stream(t, db[0]), caller.stream(t, db[1])}
	r.change(t, "REACH="+listedServer)
	caller.isRefused(t, append(db, at(formerFriend, 9000), at(blocked6, 9000))...)
	caller.reaches(t, listedServer)
	awaitBroken(t, open...)
}

// capture records the packets of a task from another node, for the real tcpdump.
func (r rulesLab) capture(t *testing.T) {
	task, caller, db := r.mustServe(t, "rules_caller")[0], r.caller(t), r.vip(t, "rules_db")
	file := filepath.Join(t.TempDir(), "caller.pcap")
	stop := r.background(t, file, r.orch, "net", "capture", "rules_caller")
	read := func() (string, error) {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", `tcpdump -Anr - port 8080 or port 9000 <"$0"`, file).CombinedOutput()
		return string(out), err
	}
	refused := stranger4 + ".9000: Flags [S]"
	await(t, patience, "tcpdump shows the task's calls", func() error {
		caller.reaches(t, at(db, probeTarget))
		out, _ := read() // the last packet may be incomplete
		if caller.isRefused(t, unlistedServer); !strings.Contains(out, refused) || !strings.Contains(out, "200 OK") {
			return errors.New(out)
		}
		return nil
	})
	mustDo(t, stop())
	out, err := read()
	if err != nil {
		t.Fatalf("tcpdump: %v\n%s", err, out)
	}
	says(t, out, []string{"IP " + task.Endpoint.Addr.String() + ".", "> " + db + ".8080", "GET /whoami", "200 OK", refused})
}

// background starts a program on n1, which appends its standard output to a file. stop is like Ctrl-C.
func (r rulesLab) background(t *testing.T, file, program string, args ...string) (stop func() error) {
	t.Helper()
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	mustDo(t, err)
	defer out.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = out, t.Output(), time.Second
	mustDo(t, r.Spawn("n1", cmd))
	stop = sync.OnceValue(func() error {
		defer time.AfterFunc(patience, func() { _ = cmd.Process.Kill() }).Stop()
		return errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait())
	})
	t.Cleanup(func() { _ = stop() })
	return stop
}
