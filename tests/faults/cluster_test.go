package faults

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/need"
)

// patience limits each wait.
const patience = time.Minute

// cluster is a lab with only managers.
type cluster struct {
	*lab.Lab
	clients map[string]*rpc.Client // by node
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	need.Root(t)
	need.Quiet(t) // the managers have the default timers
	program, err := prepare()
	must(t, err)
	name := fmt.Sprintf("%s%s-%d", labPrefix, strings.ToLower(strings.TrimPrefix(t.Name(), "Test")), os.Getpid())
	t.Cleanup(func() {
		if err := takeDisks(name); err != nil {
			t.Error(err)
		}
		if err := lab.Down(context.Background(), name); err != nil {
			t.Errorf("remove lab: %v", err)
		}
	})
	l, err := lab.Up(t.Context(), lab.Options{Name: name, Binary: program, Nodes: 3, Managers: 3})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{Lab: l, clients: make(map[string]*rpc.Client)}
	for _, n := range l.Nodes() {
		c.clients[n.Name] = rpc.NewLocalClient(n.Socket)
		t.Cleanup(c.clients[n.Name].Close)
		t.Cleanup(func() {
			if t.Failed() {
				c.report(t, n)
			}
		})
	}
	return c
}

// report prints the end of a node's log. With ORCH_FAULTS it stops the daemon with SIGQUIT first, so
// that the log ends with its goroutines.
func (c *cluster) report(t *testing.T, n *lab.Node) {
	lines := 40
	if pid := c.pid(n.Name); pid != 0 && os.Getenv("ORCH_FAULTS") != "" {
		lines = 4000
		_ = syscall.Kill(pid, syscall.SIGQUIT)
		for end := time.Now().Add(10 * time.Second); c.pid(n.Name) == pid && time.Now().Before(end); {
			time.Sleep(20 * time.Millisecond)
		}
	}
	t.Logf("end of %s's log:\n%s", n.Name, tail(n.Log(), lines))
}

func tail(file string, lines int) string {
	data, _ := os.ReadFile(file)
	all := strings.Split(strings.TrimSpace(string(data)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// raft returns the Raft state of a node. The node answers without asking its engine, which may be slow.
func (c *cluster) raft(node string) (*api.RaftInfo, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return rpc.Do(ctx, c.clients[node], api.CallRaft, &api.Empty{})
}

// leader waits for a leader and returns it.
func (c *cluster) leader(t *testing.T) string {
	t.Helper()
	var leader string
	await(t, "a manager leads", func() bool {
		var term uint64
		leader = ""
		for _, n := range c.Nodes() {
			raft, err := c.raft(n.Name)
			if err == nil && strings.EqualFold(raft.State, "leader") && raft.Term > term {
				leader, term = n.Name, raft.Term
			}
		}
		return leader != ""
	})
	return leader
}

func await(t *testing.T, what string, is func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !is(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("after %s still waiting until %s", patience, what)
		}
	}
}

// start starts a node's daemon.
func (c *cluster) start(t *testing.T, node string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := c.Start(ctx, node); err != nil {
		t.Fatalf("start %s: %v", node, err)
	}
}

// write sets a register, which is a label of node n1.
func (c *cluster) write(ctx context.Context, through, key, value string) error {
	_, err := rpc.Do(ctx, c.clients[through], api.CallUpdateNode,
		&api.UpdateNodeRequest{Node: "n1", AddLabels: map[string]string{key: value}})
	return err
}

// read reads the newest value of a register.
func (c *cluster) read(ctx context.Context, through, key string) (string, error) {
	labels, err := c.labels(rpc.WithRead(ctx, api.ReadConsistent), through)
	return labels[key], err
}

// stale returns the registers in one node's state.
func (c *cluster) stale(node string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	return c.labels(rpc.WithRead(ctx, api.ReadStale), node)
}

func (c *cluster) labels(ctx context.Context, through string) (map[string]string, error) {
	list, err := rpc.Do(ctx, c.clients[through], api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return nil, err
	}
	for _, n := range list.Nodes {
		if n.Hostname == "n1" {
			return n.Labels, nil
		}
	}
	return nil, fmt.Errorf("%s does not know n1", through)
}
