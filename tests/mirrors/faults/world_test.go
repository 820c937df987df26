package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/need"
)

const volumeName = "data"

var (
	taskSpec      = api.TaskSpec{Mounts: []api.Mount{{Type: api.MountVolume, Source: volumeName, Target: "/data"}}}
	shortPatience = blockdev.Patience{Silence: time.Second, Stall: 4 * time.Second, Rest: 600 * time.Millisecond}
	worlds        atomic.Int32
)

type options struct {
	apps         []*app
	selfFlush    bool
	mysql        bool // the leader takes the service for a MySQL server
	compareEvery time.Duration
	twoMachines  bool // so no third one gets the second copy
}

// world is three machines with one mirrored volume.
type world struct {
	options
	t           *testing.T
	ctx         context.Context
	name        string
	log, appLog *os.File
	leader      *leader
	machines    []*machine
	background  sync.WaitGroup
	filters     map[*machine]string

	failedWrites atomic.Int64
}

// newWorld returns a world whose mirror has two current copies.
func newWorld(t *testing.T, o options) *world {
	what := lacks()
	if strings.Contains(what, "Linux") || strings.Contains(what, "/dev/") { // no tier provides another kernel
		t.Skip("needs " + what)
	}
	need.Installed(t, "what mirrors need: "+what, what == "")
	number := worlds.Add(1)
	ctx, cancel := context.WithCancel(context.Background())
	w := &world{options: o, t: t, ctx: ctx, name: fmt.Sprint("world", number), filters: map[*machine]string{}}
	w.leader = &leader{w: w}
	dir := filepath.Join(os.Getenv(scratchVariable), w.name)
	w.must(os.Mkdir(dir, 0o755))
	w.log, w.appLog = w.createLog(dir, "log"), w.createLog(dir, "apps.log")
	t.Cleanup(func() {
		cancel()
		if t.Failed() {
			t.Logf("the end of the databases' log:\n%s\nthe end of the log:\n%s", tail(w.appLog, 30), tail(w.log, 120))
		}
		cutPower(0, w.machines...)
		w.background.Wait()
		if err := errors.Join(w.log.Close(), w.appLog.Close(), run("", "nft", "delete", "table", w.name), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	})
	service := &api.Service{ID: "app", Spec: api.ServiceSpec{Name: "app", Task: taskSpec}}
	if o.mysql {
		service.Spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: volumeName, Target: "/var/lib/mysql"}}
	}
	changes := []api.Change{{Service: service}}
	names := []string{"a", "b", "c"}
	if o.twoMachines {
		names = names[:2]
	}
	for i, name := range names {
		m := w.addMachine(name, filepath.Join(dir, name), netip.AddrFrom4([4]byte{127, byte(1 + number>>8), byte(number), byte(1 + i)}))
		changes = append(changes, api.Change{Node: &api.Node{ID: m.id, Hostname: name, Addr: m.addr, State: api.NodeReady, Availability: api.AvailabilityActive}})
	}
	snap := (&api.Snapshot{Index: 1, Cluster: &api.Cluster{ID: w.name}}).With(changes)
	put, err := api.Mirrors.Put(snap, volumeName, &api.Mirror{
		MirrorSpec: api.MirrorSpec{Volume: volumeName, Size: api.MinMirrorSize, SelfFlush: o.selfFlush}, Primary: api.MirrorSide{Node: "a", Hostname: "a"}})
	w.must(err)
	w.leader.snap.Store(snap.With(put))
	for _, a := range w.apps { // as a plain volume
		data := filepath.Join(w.machines[0].engine.content(volumeName), a.name)
		w.must(errors.Join(os.MkdirAll(data, 0o755), os.Chown(data, nobody, nobody)))
		if a.prepare != nil {
			w.must(a.prepare(data))
		}
	}
	for _, m := range w.machines {
		m.boot()
	}
	w.background.Go(func() { w.leader.run(ctx) })
	w.awaitHealth()
	return w
}

func (w *world) addMachine(name, dir string, addr netip.Addr) *machine {
	m := &machine{w: w, id: api.NodeID(name), addr: addr, dir: dir, disk: &disk{dir: dir},
		engine: &engine{dir: filepath.Join(dir, "volumes"), tasks: map[api.TaskID]context.CancelFunc{}}}
	m.host = &blockdev.Host{StateDir: filepath.Join(m.disk.mountPoint(), "mirrors"), RunDir: filepath.Join(dir, "run"),
		Command: []string{"/proc/self/exe", "run-mirror", w.log.Name()}, Patience: shortPatience}
	sockets := filepath.Join(dir, "sockets")
	w.must(errors.Join(os.MkdirAll(sockets, 0o755), os.Chown(sockets, nobody, nobody)))
	w.machines = append(w.machines, m)
	return m
}

func (w *world) must(err error) {
	if err != nil {
		w.t.Helper()
		w.t.Fatal(err)
	}
}

func (w *world) createLog(dir, name string) *os.File {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	w.must(err)
	return f
}

func (w *world) logf(format string, args ...any) {
	fmt.Fprintln(w.log, time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func tail(log *os.File, n int) string {
	text, _ := os.ReadFile(log.Name())
	lines := slices.CompactFunc(strings.Split(string(text), "\n"), func(a, b string) bool {
		_, a, _ = strings.Cut(a, " ") // after the time
		_, b, _ = strings.Cut(b, " ")
		return a == b
	})
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

func describe(m *api.Mirror) string {
	if m == nil {
		return "none"
	}
	return fmt.Sprintf("epoch %d, primary %s, second %s, current %t, mounted %t, next %s, order %q, faults of %v",
		m.Epoch, m.Primary.Node, m.Second.Node, m.Current, m.Mounted == m.MirrorSpec, m.Next, m.Order, api.SortedKeys(m.Faults))
}

func (w *world) machine(id api.NodeID) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.id == id })]
}

// sides returns the machines of the primary and of the second copy.
func (w *world) sides() (primary, second *machine) {
	var m *api.Mirror
	w.await("two current copies", func() bool { m = w.linked(); return m != nil })
	return w.machine(m.Primary.Node), w.machine(m.Second.Node)
}

// hasProblem reports whether `orch doctor` would show a problem with all these words.
func (w *world) hasProblem(words ...string) bool {
	return slices.ContainsFunc(mirrors.New(nil).Problems(w.leader.snap.Load(), time.Now()), func(p api.Problem) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(p.Why, word) })
	})
}

func (w *world) awaitProblem(words ...string) {
	w.t.Helper()
	w.await(fmt.Sprintf("a problem with %q", words), func() bool { return w.hasProblem(words...) })
}

func (w *world) machineAt(addr net.Addr) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.addr == addr.(*net.TCPAddr).AddrPort().Addr().Unmap() })]
}

// filter gives nftables' verdict for all packets between a machine and the others. "" lets them pass.
func (w *world) filter(m *machine, verdict string) {
	w.filters[m] = verdict
	rules := ""
	for m, verdict := range w.filters {
		if verdict != "" {
			rules += fmt.Sprintf("ip saddr %s meta l4proto tcp %s\nip daddr %[1]s meta l4proto tcp %[2]s\n", m.addr, verdict)
		}
	}
	w.must(run(fmt.Sprintf("table %s\ndelete table %[1]s\ntable %[1]s { chain in { type filter hook input priority 0\n%s}\n}\n", w.name, rules), "nft", "-f", "-"))
}

func (w *world) await(what string, done func() bool) {
	if w.t.Helper(); !eventually(done) {
		status, err := w.machine(w.leader.record().Primary.Node).volume().Status()
		w.t.Fatalf("waited %v for %s\nrecord: %s\nprimary: %+v, %v", patience, what, describe(w.leader.record()), status, err)
	}
}

// linked returns the record if flushes wait for a current second copy, or else nil.
func (w *world) linked() *api.Mirror {
	m := w.leader.record()
	if !m.Current || m.Mounted != m.MirrorSpec || m.Order != "" || m.Next != m.Second.Node {
		return nil
	}
	if status, _ := w.machine(m.Primary.Node).volume().Status(); status.State != blockdev.Mirrored || status.Epoch != m.Epoch {
		return nil
	}
	return m
}

// awaitHealth waits until, within one epoch, the copies are linked and equal and each app has audited and written.
func (w *world) awaitHealth() {
	w.t.Helper()
	w.await("two current copies and running apps", func() bool {
		m := w.linked()
		if m == nil {
			return false
		}
		changed := func() bool { now := w.linked(); return now == nil || now.Epoch != m.Epoch }
		for _, a := range w.apps {
			asked := a.asked.Add(1)
			if w.await("a write of "+a.name, func() bool { return a.audits.Load() >= asked || changed() }); changed() {
				return false
			}
		}
		return w.compareImages(m, changed) && !changed()
	})
}

// compareImages fails the test unless each block of the two copies is equal at some moment. It returns false if
// a disk fails, or the link changes.
func (w *world) compareImages(m *api.Mirror, changed func() bool) bool {
	const chunk = 1 << 20
	var files [2]*os.File
	var data [2][]byte
	for i, side := range []api.MirrorSide{m.Primary, m.Second} {
		var err error
		if files[i], err = os.OpenFile(w.machine(side.Node).image(), os.O_RDONLY|unix.O_DIRECT, 0); err != nil {
			return false
		}
		defer files[i].Close()
		data[i], err = unix.Mmap(-1, 0, chunk, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned for direct I/O
		w.must(err)
		defer unix.Munmap(data[i])
	}
	failed := false
	read := func(offset int64, from, to int) {
		for i, f := range files {
			_, err := f.ReadAt(data[i][from:to], offset+int64(from))
			failed = failed || err != nil
		}
	}
	for offset := int64(0); offset < m.Size && !failed; offset += chunk {
		read(offset, 0, chunk)
		for at := 0; at < chunk && !failed; at += blockSize {
			equal := func() bool { return bytes.Equal(data[0][at:at+blockSize], data[1][at:at+blockSize]) }
			if !equal() {
				w.await(fmt.Sprint("equal blocks at ", offset+int64(at)), func() bool {
					read(offset, at, at+blockSize)
					failed = failed || changed()
					return failed || equal()
				})
			}
		}
	}
	return !failed
}

// awaitTidiness waits until only the primary has tasks, and the third machine has nothing.
func (w *world) awaitTidiness() {
	w.t.Helper()
	w.await("the end of old tasks and copies", func() bool {
		record := w.leader.record()
		return !slices.ContainsFunc(w.machines, func(m *machine) bool {
			users, _ := m.engine.VolumeUsers(w.ctx, nil)
			hasCopy := m.volume().Size() > 0 || !m.volume().Idle()
			return m.id != record.Primary.Node && (len(users) > 0 || hasCopy && m.id != record.Second.Node)
		})
	})
}

// checkRows fails the test if an audit has missed an acknowledged row.
func (w *world) checkRows() {
	w.t.Helper()
	for _, a := range w.apps {
		if acked, lost := a.counts(); len(lost) > 0 {
			w.t.Fatalf("%s has lost %d of %d acknowledged rows, from %d to %d", a.name, len(lost), acked, lost[0], lost[len(lost)-1])
		}
	}
}
