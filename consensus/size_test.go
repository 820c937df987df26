package consensus_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/consensus"
)

// large returns the name of a network whose entry has about that many bytes. The name is also
// the network's ID.
func large(i, bytes int) string { return fmt.Sprintf("%s-%d", strings.Repeat("x", bytes/2), i) }

// The log of large entries stays small. A new manager and a restarted one have the whole state.
func TestLogOfLargeEntries(t *testing.T) { simulate(t, testLogOfLargeEntries) }

func testLogOfLargeEntries(t *testing.T) {
	const size, keep = 64 << 10, 1 << 20
	set := func(c *consensus.Config) { c.KeepBytes(keep) }
	first := cluster(t, 1, set)[0]
	const entries = 4 * keep / size
	for i := range entries {
		propose(t, []*peer{first}, large(i, size))
	}
	await(t, "the log is short", func() error {
		from, err := first.FirstEntry()
		if kept := first.Stats().LastIndex - from; err == nil && kept > 3*keep/size {
			err = fmt.Errorf("the log has %d entries of %d", kept, entries)
		}
		return err
	})
	late := start(t, "late", t.TempDir(), "", set)
	add(t, []*peer{first}, late)
	leader, last := propose(t, []*peer{first, late}, "last")
	want := state(t, leader)
	for _, p := range []*peer{first, late} {
		waitState(t, p, last, want)
	}
	first.stop(t)
	back := start(t, first.id, first.dir, first.addr, set)
	waitState(t, back, last, want)
}

// Raft's own snapshots delete old entries, and new entries take their pages in the file.
func TestLogFileStopsGrowing(t *testing.T) { simulate(t, testLogFileStopsGrowing) }

func testLogFileStopsGrowing(t *testing.T) {
	const kept, batch = 100, 20
	p := cluster(t, 1, func(c *consensus.Config) {
		c.Tune(func(r *raft.Config) {
			r.TrailingLogs, r.SnapshotThreshold, r.SnapshotInterval = kept, batch, 5*time.Millisecond
		})
	})[0]
	written := 0
	sizeAfter := func(entries int) int64 {
		for ; written < entries; written++ {
			propose(t, []*peer{p}, large(written, 300<<(written%6)))
			await(t, "the log is short", func() error {
				from, err := p.FirstEntry()
				if has := p.Stats().LastIndex - from; err == nil && has > kept+2*batch {
					err = fmt.Errorf("the log has %d entries", has)
				}
				return err
			})
		}
		return p.LogBytes()
	}
	if full, last := sizeAfter(2*kept), sizeAfter(6*kept); last > full*3/2 {
		t.Errorf("the log grew from %d to %d bytes after it was full", full, last)
	}
}

// The log's file stays below the manual's 256 MiB, also on a manager that restarts before it has written that much.
func TestCeilingOfTheLog(t *testing.T) { simulate(t, testCeilingOfTheLog) }

func testCeilingOfTheLog(t *testing.T) {
	const scale = 64                                                            // the test's sizes are this much smaller than a manager's
	const keep, ceiling = consensus.KeepBytes / scale, (256 - 16) << 20 / scale // bbolt extends the file by 16 MiB at a time
	set := func(c *consensus.Config) { c.KeepBytes(keep) }
	for _, size := range []int{consensus.MaxEntry / scale, consensus.MaxEntry / scale / 7} {
		entries := 8 * keep / size
		for _, between := range []int{entries, keep / size / 2} {
			p := cluster(t, 1, set)[0]
			for i := 1; i <= entries; i++ {
				propose(t, []*peer{p}, large(i, size))
				synctest.Wait() // for the snapshot
				if used := p.LogBytes(); used > ceiling {
					t.Fatalf("with a restart every %d entries, the file has %d bytes after %d entries of %d, want at most %d", between, used, i, size, ceiling)
				}
				if i%between == 0 {
					p.stop(t)
					p = start(t, p.id, p.dir, p.addr, set)
				}
			}
			p.stop(t)
		}
	}
}

// link is a connection with a limited rate, in bytes per second.
type link struct {
	net.Conn
	rate int
}

func (l link) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(l.rate))
	return l.Conn.Write(b)
}

// A new manager gets a large log, although Raft's one message with all entries takes twice the usual timeout.
func TestManyLargeEntriesOverALongLink(t *testing.T) { simulate(t, testManyLargeEntriesOverALongLink) }

func testManyLargeEntriesOverALongLink(t *testing.T) {
	const size, entries = 128 << 10, 40
	const rate = size * entries / int(2*consensus.RPCTimeout/time.Second)
	leader := start(t, "m0", t.TempDir(), "", func(c *consensus.Config) {
		c.Transport.OnDial(func(conn net.Conn) net.Conn { return link{conn, rate} })
	})
	if err := leader.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	for i := range entries {
		propose(t, []*peer{leader}, large(i, size))
	}
	late := start(t, "late", t.TempDir(), "")
	if err := waitLeader(t, leader).AddToGroup(within(t), late.id, late.addr); err != nil {
		t.Fatal(err)
	}
	last := leader.store.Index()
	await(t, "the new manager has all entries", func() error {
		if late.store.Index() < last {
			return errors.New("entries are missing")
		}
		return nil
	})
}
