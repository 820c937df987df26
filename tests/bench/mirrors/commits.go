package main

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lib/pq"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/stack"
)

// The databases of commits.yaml, in the order of their ports.
const (
	plain = iota
	selfFlush
	alwaysFlush
	standby
	kinds
)

const (
	measuredVolume = "commits_self"
	secondCuts     = 4
	clients        = 4
)

// commits has the figures of PostgreSQL.
type commits struct {
	databases                [kinds]*sql.DB
	median                   [kinds]time.Duration
	resyncShare, resyncSpeed float64
	longestWait              time.Duration
}

type dialer struct{ *stack.Cluster }

func (d dialer) Dial(network, addr string) (net.Conn, error) { return d.DialTimeout(network, addr, 0) }

func (d dialer) DialTimeout(_, addr string, _ time.Duration) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(addr)
	return d.DialPort(context.Background(), port)
}

//go:embed commits.yaml
var commitsFile string

func (m *commits) measure(ctx context.Context, c *stack.Cluster) error {
	public := []string{"public:commits_plain", "public:commits_self", "public:commits_always", "public:commits_leader"}
	if err := c.DeployAccepting(ctx, "commits", public, commitsFile); err != nil {
		return err
	}
	for _, volume := range []string{measuredVolume, "commits_always"} {
		primary, _, err := c.Mirrored(ctx, volume)
		if err == nil && primary != "n1" {
			err = c.Run(ctx, "volume", "move", volume, "--node", "n1")
		}
		if _, _, failed := c.Mirrored(ctx, volume); err != nil || failed != nil {
			return errors.Join(err, failed)
		}
	}
	for kind := range kinds {
		connector, err := pq.NewConnector(fmt.Sprint("host=lab user=postgres password=only-for-tests sslmode=disable port=", 5001+kind))
		if err != nil {
			return err
		}
		connector.Dialer(dialer{c})
		db := sql.OpenDB(connector)
		defer db.Close()
		db.SetMaxIdleConns(clients)
		m.databases[kind] = db
		if err := stack.Await(ctx, "the database starts", func() error { return execute(ctx, db, "CREATE TABLE IF NOT EXISTS visits (id integer)") }); err != nil {
			return err
		}
	}
	for _, step := range []func(context.Context, *stack.Cluster) error{m.awaitStandby, m.singleCommits, m.lostSecond, m.resync} {
		if err := step(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func execute(ctx context.Context, db *sql.DB, statements ...string) error {
	for _, statement := range statements {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

const commit = "INSERT INTO visits VALUES (1)"

func (m *commits) awaitStandby(ctx context.Context, _ *stack.Cluster) error {
	db := m.databases[standby]
	if err := execute(ctx, db, "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()"); err != nil {
		return err
	}
	return stack.Await(ctx, "the standby is synchronous", func() error {
		return db.QueryRowContext(ctx, "SELECT pid FROM pg_stat_replication WHERE sync_state = 'sync'").Scan(new(int))
	})
}

// singleCommits lets the databases take turns, with one client. Then only the measured one stays.
func (m *commits) singleCommits(ctx context.Context, c *stack.Cluster) error {
	const turns, each = 20, 100
	var times [kinds]figures.Spread
	for i := range turns * kinds * each {
		kind, start := i/each%kinds, time.Now()
		if err := execute(ctx, m.databases[kind], commit); err != nil {
			return err
		}
		times[kind] = append(times[kind], time.Since(start))
	}
	for kind := range kinds {
		m.median[kind] = times[kind].At(0.5)
	}
	return c.Run(ctx, "service", "scale", "commits_plain=0", "commits_always=0", "commits_leader=0", "commits_standby=0")
}

// load runs an operation while clients commit. It returns the commits a second, and the longest one.
func (m *commits) load(ctx context.Context, operation func() error) (rate float64, longest time.Duration, _ error) {
	var done atomic.Bool
	var running sync.WaitGroup
	times, errs, start := make([]figures.Spread, clients), make([]error, clients), time.Now()
	for i := range clients {
		running.Go(func() {
			for !done.Load() && errs[i] == nil {
				began := time.Now()
				errs[i] = execute(ctx, m.databases[selfFlush], commit)
				times[i] = append(times[i], time.Since(began))
			}
		})
	}
	err := operation()
	done.Store(true)
	running.Wait()
	all := slices.Concat(times...)
	return float64(len(all)) / time.Since(start).Seconds(), all.At(1), errors.Join(append(errs, err)...)
}

func (m *commits) lostSecond(ctx context.Context, c *stack.Cluster) error {
	for range secondCuts {
		_, second, err := c.Mirrored(ctx, measuredVolume)
		if err != nil {
			return err
		}
		_, longest, err := m.load(ctx, func() error {
			if err := c.Kill(ctx, second); err != nil {
				return err
			}
			return awaitSingle(ctx, c)
		})
		if m.longestWait = max(m.longestWait, longest); err != nil {
			return err
		}
		if err := c.StartAgain(ctx, second); err != nil {
			return err
		}
	}
	return nil
}

// awaitSingle waits until the second copy is no longer current.
func awaitSingle(ctx context.Context, c *stack.Cluster) error {
	return stack.Await(ctx, "the second copy is stale", func() error {
		if nodes, err := c.Copies(ctx, measuredVolume); err != nil || nodes[api.CopyMirror] != "" {
			return errors.Join(err, fmt.Errorf("the copies are %v", nodes))
		}
		return nil
	})
}

// resync deletes the second copy, which is then filled from nothing.
func (m *commits) resync(ctx context.Context, c *stack.Cluster) error {
	err := execute(ctx, m.databases[selfFlush], "CREATE UNLOGGED TABLE ballast AS SELECT repeat(md5(n::text), 30) FROM generate_series(1, 600000) n", "CHECKPOINT")
	_, second, failed := c.Mirrored(ctx, measuredVolume)
	if err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	usual, _, err := m.load(ctx, func() error { wait.Sleep(ctx, 10*time.Second); return nil })
	if err != nil {
		return err
	}
	node, _ := c.Find(second)
	if err := os.RemoveAll(filepath.Join(node.StateDir, "mirrors", measuredVolume)); err != nil {
		return err
	}
	err = awaitSingle(ctx, c)
	bytes, failed := written(filepath.Join(c.Node(1).StateDir, "mirrors", measuredVolume, "disk.img"))
	if err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	start := time.Now()
	during, _, err := m.load(ctx, func() error { _, _, err := c.Mirrored(ctx, measuredVolume); return err })
	m.resyncShare, m.resyncSpeed = during/usual, float64(bytes)/time.Since(start).Seconds()
	return err
}

// written returns the bytes of an image that were ever written. A resync skips the others.
func written(path string) (bytes int64, _ error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for end := int64(0); ; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return bytes, nil
		}
		if err == nil {
			end, err = f.Seek(start, unix.SEEK_HOLE)
		}
		if err != nil {
			return 0, err
		}
		bytes += end - start
	}
}
