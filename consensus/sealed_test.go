package consensus_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
)

var rings sync.Map // *seal.Ring by directory

// ringOf returns the key ring of the node in dir. It survives restarts of the node.
func ringOf(dir string) *seal.Ring {
	ring, _ := rings.LoadOrStore(dir, seal.NewRing(rand.Reader))
	return ring.(*seal.Ring)
}

func keys(ring *seal.Ring) settings { return func(c *consensus.Config) { c.Keys = ring } }

// planted is a value that no file may contain in plain text.
const planted = "planted-7f2c91"

// found returns the files below dir that contain planted.
func found(t *testing.T, dir string) (files []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte(planted)) {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// plant returns a stopped node with planted in its snapshot and its log, and its state.
func plant(t *testing.T, set ...settings) (*peer, api.Index, []byte) {
	t.Helper()
	p := cluster(t, 1, set...)[0]
	for i := range 5 {
		propose(t, []*peer{p}, fmt.Sprint(planted, "-", i))
	}
	if err := p.Compact(); err != nil {
		t.Fatal(err)
	}
	_, last := propose(t, []*peer{p}, planted+"-last")
	want := state(t, p)
	p.stop(t)
	return p, last, want
}

// restarted starts a stopped node, checks its state and stops it.
func restarted(t *testing.T, p *peer, last api.Index, want []byte, ring *seal.Ring) {
	t.Helper()
	back := start(t, p.id, p.dir, p.addr, keys(ring))
	waitState(t, back, last, want)
	back.stop(t)
}

func TestEncryptedOnDisk(t *testing.T) { simulate(t, testEncryptedOnDisk) }

func testEncryptedOnDisk(t *testing.T) {
	p, last, want := plant(t)
	if files := found(t, p.dir); len(files) > 0 {
		t.Errorf("plain text in %v", files)
	}
	restarted(t, p, last, want, ringOf(p.dir))

	_, err := consensus.New(consensus.Config{
		ID: p.id, Dir: p.dir, FSM: store.New(), Keys: seal.NewRing(rand.Reader),
		Log: slog.New(slog.DiscardHandler), Transport: consensus.NewStreamLayer(address(t, p.addr), nil),
	})
	if err == nil || !strings.Contains(err.Error(), "key") {
		t.Errorf("opened with another key: %v", err)
	}
}

func address(t testing.TB, addr string) net.Addr {
	t.Helper()
	a, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// Unencrypted state is encrypted at the next start. The term and the vote are kept.
func TestEncryptPlainState(t *testing.T) { simulate(t, testEncryptPlainState) }

func testEncryptPlainState(t *testing.T) {
	p, last, want := plant(t, keys(nil))
	if files := found(t, p.dir); len(files) < 2 {
		t.Fatalf("want the value in log and snapshot, found it in %v", files)
	}
	before := start(t, p.id, p.dir, p.addr, keys(nil))
	term := waitLeader(t, before).Stats().Term
	before.stop(t)

	ring := ringOf(p.dir)
	back := start(t, p.id, p.dir, p.addr, keys(ring))
	waitState(t, back, last, want)
	if got := waitLeader(t, back).Stats().Term; got <= term {
		t.Errorf("term %d, before %d", got, term)
	}
	back.stop(t)
	if files := found(t, p.dir); len(files) > 0 {
		t.Errorf("plain text in %v", files)
	}
	restarted(t, p, last, want, ring)
}

func TestKeyReplaced(t *testing.T) { simulate(t, testKeyReplaced) }

func testKeyReplaced(t *testing.T) {
	p, last, want := plant(t)
	next := ringOf(p.dir).WithNewKey()
	restarted(t, p, last, want, next)
	restarted(t, p, last, want, next.WithoutOldKeys())
}

// The process was killed while it rewrote the log: this version, or 0.1, which moved the
// old log away.
func TestEncryptionInterrupted(t *testing.T) { simulate(t, testEncryptionInterrupted) }

func testEncryptionInterrupted(t *testing.T) {
	p, last, want := plant(t, keys(nil))
	log := filepath.Join(p.dir, "log")
	if err := os.Mkdir(log+".next", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(log+".next", "log.db"), []byte("half of it"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(log, "log.db.next"), []byte("half of it"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(log, log+".past"); err != nil {
		t.Fatal(err)
	}
	restarted(t, p, last, want, ringOf(p.dir))
	if files := found(t, p.dir); len(files) > 0 {
		t.Errorf("plain text in %v", files)
	}
}

// A manager was down for so long that it got a snapshot. Its log has no older entries left.
func TestKeyReplacedAfterBeingAway(t *testing.T) { simulate(t, testKeyReplacedAfterBeingAway) }

func testKeyReplacedAfterBeingAway(t *testing.T) {
	short := keep(20)
	peers := cluster(t, 3, short)
	_, before := propose(t, peers, "before")
	away := others(peers, waitLeader(t, peers...))[0]
	rest := others(peers, away)
	away.stop(t)
	for i := range 60 {
		propose(t, rest, fmt.Sprint("meanwhile-", i))
	}
	for _, p := range rest {
		if err := p.Compact(); err != nil {
			t.Fatal(err)
		}
	}
	back := start(t, away.id, away.dir, away.addr, short)
	leader, last := propose(t, rest, "after")
	want := state(t, leader)
	waitState(t, back, last, want)
	if first, err := back.FirstEntry(); err != nil || first <= before {
		t.Errorf("the log starts with entry %d (%v), the manager was down after %d", first, err, before)
	}
	back.stop(t)
	restarted(t, back, last, want, ringOf(away.dir).WithNewKey())
}
