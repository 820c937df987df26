package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// netPath is a way through a node's network.
type netPath struct {
	name   string
	from   vantage
	to     string
	toTask bool
}

// connect fails if a packet of the handshake is lost.
func (p netPath) connect() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTime/10)
	defer cancel()
	conn, err := p.from.lossless().dial(ctx, "tcp", p.to)
	if err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return conn.Close()
}

// pathsOf returns the paths through a node. The first one does not depend on orch: it leads from the node's own
// processes to the outside.
func (c *cluster) pathsOf(t *testing.T, node string, task, remote api.TaskEntry) []netPath {
	t.Helper()
	silent := func(http.ResponseWriter, *http.Request) {}
	outside := c.serve(t, net.JoinHostPort(lab.OutsideAddr.String(), "0"), silent)
	taskAddr := netip.AddrPortFrom(task.Endpoint.Addr, 8080).String()
	return []netPath{
		{"without orch", c.on(node), outside, false},
		{"published port", c.outside(), c.addr(node, probePort), true},
		{"floating address", c.outside(), netip.AddrPortFrom(siteAddr, probePort).String(), true},
		{"overlay", c.inside(t, remote), taskAddr, true},
		{"task to outside", c.inside(t, task), outside, false},
		{"node to task", c.on(node), taskAddr, true},
	}
}

// pathLoad opens connections on several paths at a steady rate.
type pathLoad struct {
	paths []netPath
	loads []load // one for each path
}

func startPaths(t *testing.T, paths []netPath) *pathLoad {
	p := &pathLoad{paths, make([]load, len(paths))}
	for i, path := range paths {
		l := &p.loads[i]
		var ctx context.Context
		ctx, l.stop = context.WithCancel(t.Context())
		l.running.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, loadEach) {
				l.running.Go(func() {
					a := attempt{at: time.Now(), addr: path.to}
					a.err = path.connect()
					l.mu.Lock()
					defer l.mu.Unlock()
					l.attempts = append(l.attempts, a)
				})
			}
		})
	}
	return p
}

// end logs the counts. A connection may fail only while the machine has no network, or within grace of such a time.
func (p *pathLoad) end(t *testing.T, fault time.Time, gaps []time.Time, grace time.Duration) {
	t.Helper()
	var ending sync.WaitGroup
	for i := range p.loads {
		ending.Go(p.loads[i].end)
	}
	ending.Wait()
	for _, a := range p.loads[0].failures() {
		gaps = append(gaps, a.at)
	}
	var counts []string
	for i, path := range p.paths {
		failed := p.loads[i].failures()
		counts = append(counts, fmt.Sprintf("%s %d/%d", path.name, len(failed), len(p.loads[i].attempts)))
		failed = slices.DeleteFunc(failed, func(a attempt) bool {
			return slices.ContainsFunc(gaps, func(gap time.Time) bool { return a.at.Sub(gap).Abs() < grace })
		})
		if err := describe(failed, fault); err != nil {
			t.Errorf("while the machine had its network, %v", err)
		}
	}
	t.Logf("failed: %s", strings.Join(counts, ", "))
}
