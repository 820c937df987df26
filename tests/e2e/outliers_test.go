package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

const (
	flakyPort, flakyControlPort = 8080, 8090
	smallTable                  = 1024
)

// TestOutliers breaks replicas and paths by half, and follows the advice. tests/bench/outliers measures how soon
// clients are spared.
func TestOutliers(t *testing.T) {
	t.Parallel()
	c, box := newCluster(t, lab.Options{Managers: 1, Datapath: lab.DatapathTC, MaxFlows: smallTable}), &mailbox{}
	c.run(t, "n1", "notify", "add", "team", "http://"+c.serve(t, lab.OutsideAddr.String()+":0", box.ServeHTTP)+"/team/"+hookSecret, "--after", "1s")
	c.deploy(t, "flaky", "v1")
	t.Run("ejections", func(t *testing.T) { testEjections(t, c, box) })
	t.Run("bad paths", func(t *testing.T) { testBadPaths(t, c, box) })
	t.Run("one-way path", func(t *testing.T) { testOneWayPath(t, c) })
	t.Run("full table", func(t *testing.T) { testFullTable(t, c) })
}

func testEjections(t *testing.T, c *cluster, box *mailbox) {
	for _, test := range []struct {
		fault    string
		port     int
		evidence string
	}{
		{"refuse", flakyPort, "it refused"},
		{"hang", flakyPort, "it answered none of"},
		{"fail", 80, "HTTP requests, the other replicas 0 of"},
	} {
		clients := c.startFlakyClients(t, c.addr("n1", test.port))
		clients.awaitServed(t, 3)
		response, err := c.outside().http(requestTime).Post("http://"+c.addr("n3", flakyControlPort)+"/"+test.fault, "", nil)
		mustDo(t, err)
		mustDo(t, response.Body.Close())

		named := []string{"flaky_web.n3 on n3 gets no new clients from n1", test.evidence}
		c.awaitOutput(t, "n1", named, "top", "--no-stream")
		c.awaitOutput(t, "n1", named, "why", "flaky_web")
		c.awaitOutput(t, "n1", named, "why", "flaky_web.n3")
		clients.awaitServed(t, 2)
		if test.fault == "refuse" {
			says(t, box.awaitProblem(t, "flaky_web", api.ProblemReplicaEjected).Text, named)
			c.awaitDoctor(t, append(named, "`orch restart flaky_web.n3`"))
			c.awaitMetric(t, "n1", `orch_ejected_tasks{service="flaky_web"} 1`)
		}

		c.run(t, "n1", "restart", "flaky_web.n3")
		clients.awaitServed(t, 3)
		c.awaitNoProblem(t, api.ProblemReplicaEjected)
		clients.stop()
	}
}

// filterSwitch replaces the rules for the packets between the nodes.
func (c *cluster) filterSwitch(t *testing.T, rules string) {
	t.Helper()
	script := "add table bridge faults; delete table bridge faults; table bridge faults { chain forward { type filter hook forward priority 0; " + rules + " }; }"
	if out, err := exec.Command("ip", "netns", "exec", c.NamespaceName("sw"), "nft", script).CombinedOutput(); err != nil {
		t.Fatalf("nft: %v: %s", err, out)
	}
}

// Both ends avoid the path without a client's failure as evidence, also after a restart. tests/bench/outliers measures how soon.
func testOneWayPath(t *testing.T, c *cluster) {
	ends := map[string]string{"n2": "n3", "n3": "n2"}
	awaitAvoided := func(from string) {
		c.awaitMetric(t, from, fmt.Sprintf(`orch_path_loss_ratio{from=%q,to=%q,to_address=%q} 1`, from, ends[from], c.find(ends[from]).Addr))
		clients := c.startFlakyClients(t, c.addr(from, flakyPort))
		clients.awaitServed(t, 2)
		clients.stop()
	}
	c.filterSwitch(t, "iifname n3 oifname n2 udp dport 4789 drop;")
	for from := range ends {
		awaitAvoided(from)
	}
	c.awaitNoProblem(t, api.ProblemReplicaEjected)
	for from := range ends {
		mustDo(t, c.StopDaemon(t.Context(), from))
		mustDo(t, c.Start(t.Context(), from))
		awaitAvoided(from)
	}
	c.filterSwitch(t, "")
	c.awaitNoProblem(t, api.ProblemPathBroken)
}

func testBadPaths(t *testing.T, c *cluster, box *mailbox) {
	filter := func(rules string) { c.filterSwitch(t, rules) }
	c.awaitMetric(t, "n2", `orch_path_loss_ratio{from="n2",to="n3",`)
	clients := c.startFlakyClients(t, c.addr("n2", flakyPort))
	clients.awaitServed(t, 3)

	// Both nodes still reach the manager, and gossip goes round by it.
	filter("iifname n2 oifname n3 drop; iifname n3 oifname n2 drop;")
	named := []string{"no probe between n2 and n3 has been answered"}
	c.awaitOutput(t, "n1", named, "why", "n3")
	// The only message begins with the node that has noticed the silence first.
	message := box.awaitProblem(t, "n2", api.ProblemPathBroken).Text
	says(t, strings.ReplaceAll(message, "between n3 and n2", "between n2 and n3"), named)
	if out := c.awaitDoctor(t, append(named, "repair the network between n2 and n3")); strings.Contains(out, "node rm") {
		t.Errorf("doctor advises to remove a healthy node:\n%s", out)
	}
	clients.awaitServed(t, 2)

	// Only the overlay loses packets, so that the node stays ready on a slow machine.
	filter("iifname n3 udp sport 4789 numgen random mod 100 < 30 drop; oifname n3 udp dport 4789 numgen random mod 100 < 30 drop;")
	c.awaitOutput(t, "n1", []string{"of the probes between n1 and n3 are lost", "of the probes between n2 and n3 are lost"}, "top", "--no-stream")
	c.awaitDoctor(t, []string{"repair the network of n3"})
	clients.awaitServed(t, 2)

	filter("")
	clients.awaitServed(t, 3)
	c.awaitNoProblem(t, api.ProblemPathBroken)
}

func testFullTable(t *testing.T, c *cluster) {
	var conns []net.Conn
	for range smallTable * 85 / 100 {
		conn, err := c.outside().dial(t.Context(), "tcp", c.addr("n2", flakyPort))
		mustDo(t, err)
		defer conn.Close()
		conns = append(conns, conn)
	}
	c.awaitDoctor(t, []string{"its table flows has", "of 1024 entries", "double --max-flows"})
	c.run(t, "n1", "net", "flows", "--node", "n2")

	c.SetMaxFlows(2 * smallTable)
	mustDo(t, c.StopDaemon(t.Context(), "n2"))
	mustDo(t, c.Start(t.Context(), "n2"))
	c.awaitMetric(t, "n2", `,table="flows"} 2048`)
	c.awaitNoProblem(t, api.ProblemTableFull)
	for _, conn := range conns {
		mustDo(t, conn.SetDeadline(time.Now().Add(requestTime)))
		_, err := fmt.Fprint(conn, "GET /think HTTP/1.0\r\n\r\n")
		mustDo(t, err)
		_, err = conn.Read(make([]byte, 1))
		mustDo(t, err)
	}
}

// awaitDoctor waits until `orch doctor` says all words, whatever its exit code is.
func (c *cluster) awaitDoctor(t *testing.T, words []string) (output string) {
	t.Helper()
	await(t, patience, "doctor's finding", func() error {
		out, err := c.Orch(t.Context(), "n1", "doctor")
		output = strings.Join(strings.Fields(fmt.Sprint(string(out), err)), " ")
		for _, word := range words {
			if !strings.Contains(output, word) {
				return fmt.Errorf("it does not say %q:\n%s", word, out)
			}
		}
		return nil
	})
	return output
}

func (c *cluster) awaitMetric(t *testing.T, node, text string) {
	t.Helper()
	await(t, patience, node+" has the metric "+text, func() error {
		all, err := fetch(c.outside().http(requestTime), "http://"+c.addr(node, api.MetricsPort)+"/metrics")
		if err == nil && !bytes.Contains(all, []byte(text)) {
			err = errors.New("it is missing")
		}
		return err
	})
}

func (c *cluster) awaitNoProblem(t *testing.T, code api.ProblemCode) {
	t.Helper()
	await(t, patience, "the end of "+string(code), func() error {
		list, err := query(t.Context(), c, "n1", api.CallServices, &api.ServicesRequest{Problems: true})
		for _, p := range list.Problems {
			if p.Code == code {
				return errors.New(p.Why)
			}
		}
		return err
	})
}

// flakyClients send requests on new connections, without waiting for earlier ones.
type flakyClients struct {
	stop func()

	mu      sync.Mutex
	replies []*string // in the order of the requests: the replica, "" after a failure, or nil while it is open
}

func (c *cluster) startFlakyClients(t *testing.T, addr string) *flakyClients {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	f := &flakyClients{stop: func() {
		cancel()
		running.Wait()
	}}
	t.Cleanup(f.stop)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return c.outside().dial(ctx, network, addr)
	}
	client := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	running.Go(func() {
		for tick := time.Tick(25 * time.Millisecond); ctx.Err() == nil; <-tick {
			f.mu.Lock()
			number := len(f.replies)
			f.replies = append(f.replies, nil)
			f.mu.Unlock()
			running.Go(func() {
				got, _ := get[struct{ Replica string }](client, "http://flaky.example.com/think") // a failure has no replica
				f.mu.Lock()
				defer f.mu.Unlock()
				f.replies[number] = &got.Replica
			})
		}
	})
	return f
}

// awaitServed waits until 60 new requests in a row have succeeded, at exactly this many replicas.
func (f *flakyClients) awaitServed(t *testing.T, replicas int) {
	t.Helper()
	const inARow = 60
	f.mu.Lock()
	first := len(f.replies)
	f.mu.Unlock()
	await(t, patience, fmt.Sprintf("%d replicas serve all clients", replicas), func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		for ; first+inARow <= len(f.replies); first++ {
			seen := make(map[string]bool)
			for _, reply := range f.replies[first : first+inARow] {
				if reply == nil {
					return errors.New("a request is open")
				}
				seen[*reply] = true
			}
			if len(seen) == replicas && !seen[""] {
				return nil
			}
		}
		return errors.New("requests fail, or reach another number of replicas")
	})
}
