package agent

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func nodesOf(n int, arch string) []string { return slices.Repeat([]string{arch}, n) }

// check compares the requests to the registry, and checks that nodes have the image of their platform.
func (f *fleet) check(t *testing.T, requests map[string]int, nodes ...*fleetNode) {
	t.Helper()
	f.registry.mu.Lock()
	defer f.registry.mu.Unlock()
	if diff := cmp.Diff(requests, f.registry.requests); diff != "" {
		t.Errorf("requests to the registry (-want +got):\n%s", diff)
	}
	for _, n := range nodes {
		if id := n.engine.byDigest.Load(); id == nil || *id != "sha256:"+n.engine.arch {
			t.Errorf("%s lacks the image for %s", n.Hostname, n.engine.arch)
		}
	}
}

// A deploy of 20 tasks on 10 nodes pulls once for each platform, or twice if no manager needs the image.
func TestRequestsToTheRegistry(t *testing.T) {
	mixed := slices.Concat(nodesOf(5, "amd64"), nodesOf(5, "arm64"))
	workers := []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "worker"}}
	for name, tt := range map[string]struct {
		archs       []string
		platforms   api.PlatformList
		constraints []api.Constraint
		from, to    int // the nodes that get tasks
		want        map[string]int
	}{
		"one platform":             {nodesOf(10, "amd64"), "linux/amd64", nil, 0, 10, map[string]int{"lookup": 1, "pull amd64": 1}},
		"only workers":             {nodesOf(10, "amd64"), "linux/amd64", workers, 1, 10, map[string]int{"lookup": 1, "pull amd64": 2}},
		"two platforms":            {mixed, "linux/amd64, linux/arm64", nil, 0, 10, map[string]int{"lookup": 1, "pull amd64": 1, "pull arm64": 2}},
		"an image for one of them": {mixed, "linux/amd64", nil, 0, 5, map[string]int{"lookup": 1, "pull amd64": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, tt.platforms, tt.archs...)
			f.deploy(t, 20, tt.constraints...)
			if err := f.get(t.Context(), f.nodes...); err != nil {
				t.Error(err)
			}
			f.check(t, tt.want, f.nodes[tt.from:tt.to]...)
		})
	}
}

// After the registry's token has expired, a node gets the image from a node of its platform.
func TestRegistryImageIsCopied(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "linux/amd64, linux/arm64", "amd64", "amd64", "arm64", "arm64")
	f.deploy(t, 4)
	get := func(node int) error { return f.get(t.Context(), f.nodes[node]) }
	if err := get(0); err != nil {
		t.Fatal(err)
	}
	f.registry.expired.Store(true)
	if err := get(2); err == nil || err.Error() != "401 Unauthorized" {
		t.Errorf("only another platform has the image: %v", err)
	}
	f.registry.expired.Store(false)
	if err := get(2); err != nil {
		t.Fatal(err)
	}
	f.registry.expired.Store(true)
	if err := f.get(t.Context(), f.nodes...); err != nil {
		t.Error(err)
	}
	f.check(t, map[string]int{"lookup": 1, "pull amd64": 1, "pull arm64": 3}, f.nodes...)
}

// The service's only node fails to pull. A manager pulls for it, and a stalled pull begins again.
func TestOnlyNodeCannotPull(t *testing.T) {
	for name, tt := range map[string]struct {
		err     error
		manager string // its architecture
	}{
		"an unknown CA":  {errors.New("x509: certificate signed by unknown authority"), "amd64"},
		"a stalled pull": {api.ErrPullStalled, "arm64"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, "linux/amd64", tt.manager, "amd64")
			f.deploy(t, 1, api.Constraint{Key: "node.role", Op: api.OpEqual, Value: "worker"})
			f.nodes[1].engine.fails.Store(&tt.err)
			if err := f.get(t.Context(), f.nodes[1]); err != nil {
				t.Error(err)
			}
			f.check(t, map[string]int{"lookup": 1, "pull amd64": 1}, f.nodes[1])
		})
	}
}

// Others wait for a pull only until its turn has ended.
func TestPullersThatFail(t *testing.T) {
	for _, how := range []string{"hang", "die"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, "linux/amd64", nodesOf(7, "amd64")...)
			f.deploy(t, 6, api.Constraint{Key: "node.role", Op: api.OpEqual, Value: "worker"})
			for _, n := range f.nodes[1:3] {
				n.engine.hangs.Store(true)
				go f.get(t.Context(), n)
				await(t, "the node pulls", n.engine.pulling.Load)
				if how == "die" {
					n.die()
				}
			}
			task := f.taskOn(f.nodes[3])
			sources, err := f.nodes[3].agent.Copies.Sources(t.Context(), api.ImageSourcesRequest{Task: task.ID, Digest: registryDigest})
			if err != nil || sources.Puller != "n1" {
				t.Fatalf("a third node does not wait: %+v, %v", sources, err)
			}
			f.late.Store(int64(10 * time.Second))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := f.get(ctx, f.nodes[3:]...); err != nil {
				t.Error(err)
			}
			f.check(t, map[string]int{"lookup": 1, "pull amd64": 2}, f.nodes[3:]...)
		})
	}
}

func (f *fleet) taskOn(n *fleetNode) *api.Task {
	tasks := api.Sorted(f.Replica.Snapshot().Tasks)
	return tasks[slices.IndexFunc(tasks, func(t *api.Task) bool { return t.NodeID == n.ID })]
}
