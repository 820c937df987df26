package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/lab"
)

// TestNamesOutlive has a task with a reach on the worker n2. Its names resolve whatever happens to the daemon.
func TestNamesOutlive(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1, Lease: 2 * time.Minute})
	n := newNamesLab(t, c)
	ctx, holder := t.Context(), c.holder(t, "n2", 0)

	stopAsking := n.keepAsking(t)
	defer stopAsking()
	mustDo(t, c.Pause("n2"))
	n.resolves(t, "the daemon hangs")
	mustDo(t, c.KillDaemon(ctx, "n2"))
	n.resolves(t, "the daemon is killed")
	mustDo(t, c.KillDaemon(ctx, "n1"))
	mustDo(t, c.Start(ctx, "n2"))
	holder = c.holder(t, "n2", holder)
	await(t, patience, "the daemon has opened its network and its API", func() error {
		conn, err := c.outside().dial(ctx, "tcp", c.addr("n2", api.DefaultAPIPort))
		if err != nil {
			return err
		}
		return conn.Close()
	})
	n.resolves(t, "the daemon has restarted without a leader")
	mustDo(t, c.Start(ctx, "n1"))
	c.awaitOutput(t, "n1", []string{payPrefix + "11:9000"}, "net", "rules", "outlive") // the previous process has recorded this refusal
	stopAsking()

	mustDo(t, syscall.Kill(holder, syscall.SIGKILL))
	c.holder(t, "n2", holder)
	await(t, patience, "the next process answers", func() error { return n.lookUp("udp", "db", n.db, briefly) })
	n.resolves(t, "the name server was killed")

	c.run(t, "n2", "leave", "--force")
	await(t, patience, "the node has no name server", func() error {
		_, err := os.Stat(filepath.Join(c.find("n2").RunDir, "names"))
		if pids := c.holders("n2"); len(pids) > 0 || !os.IsNotExist(err) {
			return fmt.Errorf("processes %v, directory: %v", pids, err)
		}
		return nil
	})
}

// namesLab is a cluster with the stack outlive. N.pay.test has the address payPrefix+N, at the lab's client.
type namesLab struct {
	*cluster
	caller origin
	db     string // virtual IP
	used   int    // the last N
}

const payPrefix = "198.51.100."

func newNamesLab(t *testing.T, c *cluster) *namesLab {
	c.serve(t, ":9000", func(http.ResponseWriter, *http.Request) {})
	c.serveNames(t, func(name string) []string { return []string{payPrefix + strings.TrimSuffix(name, ".pay.test")} })
	c.deploy(t, "outlive", "v1")
	return &namesLab{cluster: c, caller: origin{vantage: c.inside(t, c.mustServe(t, "outlive_caller")[0])}, db: c.vip(t, "outlive_db"), used: 10}
}

// lookUp sends one query, without a retry. want is an address, or the code of a reply without one.
func (n *namesLab) lookUp(network, name, want string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	conn, err := n.caller.dial(ctx, network, "127.0.0.11:53")
	if err != nil {
		return err
	}
	defer conn.Close()
	reply, _, err := (&dns.Client{Timeout: limit}).ExchangeWithConn(new(dns.Msg).SetQuestion(name+".", dns.TypeA), &dns.Conn{Conn: conn})
	if err != nil {
		return fmt.Errorf("%s by %s: %w", name, network, err)
	}
	got := dns.RcodeToString[reply.Rcode]
	if len(reply.Answer) == 1 {
		got = dns.Field(reply.Answer[0], 1)
	}
	if got != want {
		return fmt.Errorf("%s by %s is %s, want %s", name, network, got, want)
	}
	return nil
}

// resolves checks an inner, an unlisted and a new outer name. Only the lookup allows the outer name's address.
func (n *namesLab) resolves(t *testing.T, when string) {
	t.Helper()
	t.Log(when)
	for _, network := range []string{"udp", "tcp"} {
		n.used++
		addr := fmt.Sprint(payPrefix, n.used)
		ipIn(t, n.NamespaceName(lab.ClientName), "address add "+addr+" dev lo")
		mustDo(t, n.lookUp(network, "db", n.db, patience))
		mustDo(t, n.lookUp(network, unlistedName, "NXDOMAIN", patience))
		n.caller.isRefused(t, at(addr, 9000))
		mustDo(t, n.lookUp(network, fmt.Sprint(n.used, ".pay.test"), addr, patience))
		n.caller.reaches(t, at(addr, 9000))
	}
}

// keepAsking fails the test if one of its queries is lost before stop is called.
func (n *namesLab) keepAsking(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	for _, network := range []string{"udp", "tcp"} {
		asking.Go(func() {
			wait.Poll(ctx, 10*time.Millisecond, func() bool {
				err := n.lookUp(network, "db", n.db, patience)
				if err != nil {
					t.Error(err)
				}
				return err != nil
			})
		})
	}
	return func() { cancel(); asking.Wait() }
}
