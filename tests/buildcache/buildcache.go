// Package buildcache removes what a test's builds leave in an engine's build cache.
package buildcache

import (
	"context"
	"fmt"
	"maps"
	"net"
	"testing"
	"time"

	buildkit "github.com/moby/buildkit/client"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// patience is the limit for the removal on a busy machine.
const patience = time.Minute

// Mark notes the records that the cache has now. remove removes all others.
func Mark(ctx context.Context, engine *client.Client) (remove func() error, err error) {
	before, err := records(ctx, engine)
	if err != nil {
		return nil, err
	}
	return func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		return removeAllBut(ctx, engine, before)
	}, nil
}

// Clean removes the new records when the test ends. Parallel tests would remove each other's records, so their
// package calls Mark instead.
func Clean(t *testing.T, engine *client.Client) {
	t.Helper()
	remove, err := Mark(t.Context(), engine)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := remove(); err != nil {
			t.Error(err)
		}
	})
}

// removeAllBut takes several rounds, because the engine keeps a record while another record or a running step needs it.
func removeAllBut(ctx context.Context, engine *client.Client, kept map[string]bool) error {
	for {
		left, err := records(ctx, engine)
		if err != nil {
			return err
		}
		maps.DeleteFunc(left, func(id string, _ bool) bool { return kept[id] })
		if len(left) == 0 {
			return nil
		}
		for id := range left {
			opts := client.BuildCachePruneOptions{All: true, Filters: client.Filters{}.Add("id", id)}
			if _, err := engine.BuildCachePrune(ctx, opts); err != nil {
				return fmt.Errorf("remove record %s of the build cache: %w", id, err)
			}
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%d records of the build cache are left", len(left))
		}
	}
}

// records returns the IDs of the records that can be removed.
//
// It asks BuildKit directly. For the engine's disk usage, Engine 20.10 also measures all images, containers and
// volumes. That call fails if another test removes an image meanwhile.
func records(ctx context.Context, engine *client.Client) (map[string]bool, error) {
	kit, err := buildkit.New(ctx, "", buildkit.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return engine.DialHijack(ctx, "/grpc", "h2c", nil)
	}))
	if err != nil {
		return nil, fmt.Errorf("connect to BuildKit: %w", err)
	}
	defer kit.Close()
	all, err := kit.DiskUsage(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the build cache: %w", err)
	}
	// Engine 29 never releases what a failed step has used, also after a failed `docker build`.
	leaks := !versions.LessThan(engine.ClientVersion(), "1.52")
	ids := map[string]bool{}
	for _, r := range all {
		if !r.InUse || !leaks {
			ids[r.ID] = true
		}
	}
	return ids, nil
}
