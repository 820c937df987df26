package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/bench/figures"
)

const (
	lossReplicas = 6
	lossPort     = 8080
)

// losses powers off one node after another, every second time the leader, and drains one
// node after another. Clients connect through the other nodes. The versions take turns.
func losses(ctx context.Context, out *figures.Report, table *figures.Table, versions []*orch, times int) error {
	if times == 0 {
		return nil
	}
	for _, o := range versions {
		if err := o.deployFile(ctx, compose(workload{lossReplicas, "v1", false})+fmt.Sprintf("    ports: [\"%d:8080\"]\n", lossPort)); err != nil {
			return err
		}
	}
	failing, healing, draining := map[string]figures.Spread{}, map[string]figures.Spread{}, map[string]figures.Spread{}
	for i := range times {
		for _, o := range versions {
			failed, healed, err := o.loss(ctx, i%2 == 0)
			if err != nil {
				return err
			}
			drained, err := o.drain(ctx)
			if err != nil {
				return err
			}
			failing[o.name()] = append(failing[o.name()], failed)
			healing[o.name()] = append(healing[o.name()], healed)
			draining[o.name()] = append(draining[o.name()], drained)
		}
	}
	for _, result := range []struct {
		what, limit string
		took        map[string]figures.Spread
	}{
		{"node lost: last failed request", " (p99 must be at most 2 s)", failing},
		{"node lost: all replicas healthy elsewhere", " (p99 must be at most 6 s)", healing},
		{"node drained, no request failed", "", draining},
	} {
		for _, o := range versions {
			fmt.Fprintf(out, "%-48s %-7s %v%s\n", result.what, o.name(), result.took[o.name()], result.limit)
		}
		for _, o := range versions[1:] {
			(&step{took: result.took}).printShare(out, versions[0], o)
		}
	}
	today := versions[0].name()
	table.Add(failing[today].Row("node lost: last failed request")...)
	table.Add(healing[today].Row("node lost: all replicas replaced")...)
	table.Add(draining[today].Row("node drained, no request fails")...)
	out.Inline("loss", "requests stop failing after %s; its containers run elsewhere after %s",
		figures.Duration(failing[today].At(0.5)), figures.Duration(healing[today].At(0.5)))
	for _, o := range versions {
		if err := o.remove(ctx); err != nil {
			return err
		}
	}
	return nil
}

// loss measures the time of the last failed request, and the time until all replicas accept
// traffic on other nodes. Tasks without a health check do so when they listen.
func (o *orch) loss(ctx context.Context, leads bool) (failed, healed time.Duration, err error) {
	if err := o.allReady(ctx); err != nil {
		return 0, 0, err
	}
	victim, err := o.victim(ctx, leads)
	if err != nil {
		return 0, 0, err
	}
	failed, healed, err = o.lose(ctx, victim)
	if err != nil {
		return 0, 0, fmt.Errorf("%s: loss of %s: %w", o.name(), victim, err)
	}
	return failed, healed, o.Start(ctx, victim)
}

// drain measures the time until the tasks of a drained node are replaced on other nodes.
func (o *orch) drain(ctx context.Context) (drained time.Duration, err error) {
	if err := o.allReady(ctx); err != nil {
		return 0, err
	}
	victim, err := o.victim(ctx, false)
	if err != nil {
		return 0, err
	}
	load := o.startLoad([]string{fmt.Sprintf("%v:%d", o.Node(1).Addr, lossPort), fmt.Sprintf("%v:%d", o.Node(2).Addr, lossPort)})
	began := time.Now()
	_, err = o.Orch(ctx, "n1", "node", "update", "--availability", "drain", victim)
	if err == nil {
		err = o.awaitServing(ctx, "n1", lossReplicas, victim)
	}
	drained = time.Since(began)
	if last := load.end(); err == nil && !last.IsZero() {
		err = fmt.Errorf("a request failed %v after the drain began", last.Sub(began))
	}
	if err != nil {
		return 0, fmt.Errorf("%s: drain of %s: %w", o.name(), victim, err)
	}
	_, err = o.Orch(ctx, "n1", "node", "update", "--availability", "active", victim)
	return drained, err
}

// lose powers off a node under load.
func (o *orch) lose(ctx context.Context, victim string) (failed, healed time.Duration, err error) {
	var addrs []string
	asked := ""
	for _, n := range o.Nodes() {
		if n.Name != victim {
			addrs = append(addrs, fmt.Sprintf("%v:%d", n.Addr, lossPort))
			asked = n.Name
		}
	}
	load := o.startLoad(addrs)
	began := time.Now()
	err = o.Kill(ctx, victim)
	if err == nil {
		err = o.awaitServing(ctx, asked, lossReplicas, victim)
	}
	healed = time.Since(began)
	last := load.end()
	return max(0, last.Sub(began)), healed, err
}

// victim returns the leader or another node.
func (o *orch) victim(ctx context.Context, leads bool) (string, error) {
	list, err := o.nodes(ctx)
	if err != nil {
		return "", err
	}
	for _, n := range list {
		if n.Leader == leads {
			return n.Hostname, nil
		}
	}
	return "", errors.New("no such node")
}

func (o *orch) nodes(ctx context.Context) ([]api.NodeEntry, error) {
	list, err := rpc.Do(ctx, o.clients["n1"], api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return nil, err
	}
	return list.Nodes, nil
}

// allReady waits until every node is ready and runs its share of the replicas.
func (o *orch) allReady(ctx context.Context) error {
	return await(ctx, "the cluster has settled", func() error {
		nodes, err := o.nodes(ctx)
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if n.State != api.NodeReady || !n.Voter {
				return fmt.Errorf("%s is %s, with a vote: %v", n.Hostname, n.State, n.Voter)
			}
		}
		tasks, err := o.serving(ctx, "n1")
		if err != nil {
			return err
		}
		on := map[string]int{}
		for _, t := range tasks {
			on[t.NodeName]++
		}
		for _, n := range nodes {
			if on[n.Hostname] != lossReplicas/len(nodes) {
				return fmt.Errorf("tasks: %v", on)
			}
		}
		return nil
	})
}

// load sends requests at a steady rate, each over a new connection.
type load struct {
	stop    chan struct{}
	running sync.WaitGroup
	mu      sync.Mutex
	last    time.Time // start of the last failed request
}

const (
	loadEach = 20 * time.Millisecond
	// loadTime is the timeout of a request. It is shorter than TCP's first retransmission
	// of a SYN (1 s), so that each request reflects one moment.
	loadTime = 900 * time.Millisecond
)

func (o *orch) startLoad(addrs []string) *load {
	l := &load{stop: make(chan struct{})}
	client := o.HTTP(lab.ClientName)
	client.Timeout = loadTime
	l.running.Go(func() {
		ticker := time.NewTicker(loadEach)
		defer ticker.Stop()
		for i := 0; ; i++ {
			select {
			case <-l.stop:
				return
			case <-ticker.C:
				l.running.Go(func() { l.ask(client, "http://"+addrs[i%len(addrs)]+"/whoami") })
			}
		}
	})
	return l
}

func (l *load) ask(client *http.Client, url string) {
	at := time.Now()
	resp, err := client.Get(url)
	if err == nil {
		resp.Body.Close()
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.After(l.last) {
		l.last = at
	}
}

// end stops the load and returns the start of the last failed request.
func (l *load) end() time.Time {
	close(l.stop)
	l.running.Wait()
	return l.last
}
