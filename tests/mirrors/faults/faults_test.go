package faults

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

type (
	harm   string
	victim string
	moment string
)

const (
	powerCut    harm = "power cut"
	silentLink  harm = "silent link"
	resetLink   harm = "reset link"
	isolation   harm = "isolation"            // from the other nodes and from the leader
	unheard     harm = "no way to the leader" // the link holds
	killProcess harm = "killed run-mirror"
	killQEMU    harm = "killed QEMU"
	killSink    harm = "killed sink"
	killFUSE    harm = "killed nbdfuse"
	killKeeper  harm = "killed keeper"
	deadDisk    harm = "dead disk"
	diskErrors  harm = "some disk errors"
	drain       harm = "drain"
	lostMarks   harm = "lost marks" // the next join fills from nothing, beside the whole copy

	primary victim = "the primary"
	second  victim = "the second"
	both    victim = "both"

	atRest      moment = "at rest"
	forGood     moment = "until the mirror has healed" // the victim does not help
	inResync    moment = "during a resync"
	inPromotion moment = "during a promotion"
	leaderless  moment = "without a leader"
)

type fault struct {
	harm   harm
	victim victim
	moment moment
}

func (f fault) String() string { return fmt.Sprintf("%s: %s, %s", f.victim, f.harm, f.moment) }

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func randomFault(r *rand.Rand) fault {
	f := fault{
		pick(r, powerCut, powerCut, powerCut, powerCut, powerCut, silentLink, resetLink, isolation, unheard, killProcess, killQEMU, killSink, killFUSE, killKeeper, deadDisk, diskErrors, diskErrors, drain, lostMarks),
		pick(r, primary, primary, second, second, both),
		pick(r, atRest, forGood, inResync, inPromotion, leaderless),
	}
	if f.victim == both && f.moment == forGood {
		f.moment = atRest
	}
	if f.victim == second && (f.harm == killSink || f.harm == killFUSE) {
		f.victim = primary
	}
	if f.victim == primary && f.moment == forGood && (f.harm == silentLink || f.harm == resetLink || f.harm == diskErrors) {
		f.moment = atRest // such a primary goes on alone, and cannot fill another copy
	}
	return f
}

// inflict does a harm, and returns its repair.
func (w *world) inflict(r *rand.Rand, h harm, victims ...*machine) (repair func()) {
	if h == powerCut {
		cutPower(pick(r, 0, 0, 0.5, 0.9), victims...)
	}
	var repairs []func()
	for _, m := range victims {
		repairs = append(repairs, w.inflictOn(r, h, m))
	}
	r.Shuffle(len(repairs), func(i, j int) { repairs[i], repairs[j] = repairs[j], repairs[i] })
	return func() {
		for i, repair := range repairs {
			time.Sleep(time.Duration(i*r.IntN(1500)) * time.Millisecond)
			w.logf("repair of: %s", h)
			repair()
		}
	}
}

func (w *world) inflictOn(r *rand.Rand, h harm, m *machine) (repair func()) {
	w.logf("%s: %s", m.id, h)
	switch h {
	case powerCut:
		return m.boot
	case silentLink, resetLink, isolation, unheard:
		m.unheard.Store(h == isolation || h == unheard)
		w.filter(m, map[harm]string{silentLink: "drop", isolation: "drop", resetLink: "tcp flags & rst == 0 reject with tcp reset"}[h])
		return func() { m.unheard.Store(false); w.filter(m, "") }
	case killKeeper:
		m.stopDaemon()
		return m.startDaemon
	case deadDisk, diskErrors:
		command := pick[uint16](r, nbdRead, nbdWrite, nbdWrite, nbdFlush)
		if command == nbdRead && m.id != w.leader.record().Primary.Node {
			command = nbdWrite // only the test's comparison reads the second copy, and it would never get through
		}
		m.disk.change(func() { m.disk.fails = func(c uint16) bool { return h == deadDisk || c == command && rand.N(20) == 0 } })
		return func() {
			if m.disk.change(func() { m.disk.fails = nil }); !m.disk.works() {
				cutPower(0, m)
				m.boot()
			}
		}
	case lostMarks:
		os.Remove(m.copyFile("marks"))
		m.kill("run-mirror")
		return func() {}
	case drain:
		w.leader.editNode(m.id, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
		return func() { w.leader.editNode(m.id, func(n *api.Node) { n.Availability = api.AvailabilityActive }) }
	}
	m.kill(map[harm]string{killProcess: "run-mirror", killQEMU: "node-name=copy", killSink: "node-name=sink", killFUSE: "nbdfuse"}[h])
	return func() {}
}

// suffer goes through one fault, and checks the mirror afterwards. Its pauses choose moments: no check depends on them.
func (w *world) suffer(r *rand.Rand, f fault) {
	w.t.Helper()
	pause := func(most time.Duration) { time.Sleep(time.Duration(r.Int64N(int64(most)))) }
	began, before, undo := time.Now(), w.leader.record(), func() {}
	w.logf("=== %v", f)
	failed := w.failedWrites.Load()
	pause(300 * time.Millisecond)
	switch old := w.machine(before.Primary.Node); f.moment {
	case inResync:
		w.await("a resync", func() bool {
			now := w.leader.record()
			status, _ := w.machine(now.Primary.Node).volume().Status()
			if w.linked() != nil {
				w.inflict(r, pick(r, killProcess, killProcess, lostMarks), w.machine(now.Second.Node))
			}
			return status.State == blockdev.Filling
		})
		percent := pick(r, 0, r.IntN(100), 99)
		w.await("its progress", func() bool {
			status, _ := old.volume().Status()
			return status.State != blockdev.Filling || status.Filled >= percent
		})
	case inPromotion:
		undo = w.inflict(r, unheard, old) // it goes on writing
		w.await("a promotion", func() bool { now := w.leader.record(); return now.Primary.Node != old.id || !now.Current })
		pause(pick(r, time.Millisecond, 100*time.Millisecond, time.Second))
	case leaderless:
		w.leader.absent.Store(true)
		undo = func() { w.leader.absent.Store(false) }
	}
	now := w.leader.record()
	if now.Second.Node == "" {
		now = before
	}
	a, b := w.machine(now.Primary.Node), w.machine(now.Second.Node)
	repair := w.inflict(r, f.harm, map[victim][]*machine{primary: {a}, second: {b}, both: {a, b}}[f.victim]...)
	if pause(2 * time.Second); f.moment == forGood {
		w.awaitHealth()
	}
	if r.IntN(2) == 0 {
		undo, repair = repair, undo
	}
	undo()
	pause(500 * time.Millisecond)
	repair()
	w.awaitHealth()
	w.checkRows()
	w.awaitTidiness()
	if failed = w.failedWrites.Load() - failed; failed > 0 && f.victim == second && f.moment != inPromotion {
		w.t.Fatalf("%d writes have failed, although the primary was not harmed: %v", failed, f)
	}
	w.t.Logf("survived in %4.1f s: %v", time.Since(began).Seconds(), f)
}

// finish checks that the rows are on the disks, and not only in a cache.
func (w *world) finish() {
	w.t.Helper()
	w.restartAll()
	w.checkRows()
	for _, a := range w.apps {
		acked, _ := a.counts()
		w.t.Logf("%s has all %d acknowledged rows", a.name, acked)
	}
}

func (w *world) restartAll() {
	w.t.Helper()
	w.leader.absent.Store(true)
	cutPower(0, w.machines...)
	for _, m := range w.machines {
		m.disk.change(func() { m.disk.ignoreFlushes = false })
		m.boot()
	}
	w.leader.absent.Store(false)
	w.awaitHealth()
}

// control shows that the test notices disks that ignore flushes.
func (w *world) control() {
	for held := false; !held; { // on a busy machine, the link may break first
		w.leader.absent.Store(true) // a new epoch would be lost too, and no copy could be mounted
		for _, m := range w.machines {
			m.disk.change(func() { m.disk.ignoreFlushes = true })
		}
		for _, a := range w.apps {
			before, _ := a.counts()
			w.await("more rows", func() bool { acked, _ := a.counts(); return acked > before+10 || w.linked() == nil })
		}
		held = w.linked() != nil
		w.restartAll()
	}
	for _, a := range w.apps {
		if _, lost := a.counts(); len(lost) == 0 {
			w.t.Errorf("the disks have ignored flushes, but the test misses no row of %s", a.name)
		}
	}
}

func sufferAll(w *world, faults ...fault) {
	r := rand.New(rand.NewPCG(1, 0))
	w.leader.flaky.Store(true)
	for _, f := range faults {
		w.suffer(r, f)
	}
	w.leader.flaky.Store(false)
	w.control()
}

func TestDatabases(t *testing.T) {
	t.Parallel()
	sufferAll(newWorld(t, options{apps: databases(t), selfFlush: true}),
		fault{powerCut, primary, forGood},
		fault{powerCut, second, inResync},
		fault{deadDisk, primary, forGood},
		fault{powerCut, both, leaderless},
	)
}

// MariaDB does not flush the file of a new table, and does not start if only its log has the table.
func TestNewTable(t *testing.T) {
	t.Parallel()
	maria := databases(t)[1]
	w := newWorld(t, options{apps: []*app{maria}, selfFlush: true, mysql: true})
	on, _ := w.sides()
	session, err := maria.open("", filepath.Join(on.dir, "sockets"))
	w.must(err)
	defer session.Close()
	_, err = session.(sqlTable).ExecContext(t.Context(), "CREATE TABLE fresh (id INT) ENGINE=InnoDB")
	w.must(err)
	cutPower(0, on)
	w.awaitHealth()
	w.checkRows()
	next, _ := w.sides()
	if _, err := os.Stat(next.file("mariadb/blog/fresh.ibd")); err != nil {
		t.Error(err)
	}
}

func TestUploads(t *testing.T) {
	t.Parallel()
	sufferAll(newWorld(t, options{apps: uploads()}),
		fault{isolation, primary, forGood},
		fault{deadDisk, second, forGood},
		fault{silentLink, second, leaderless},
		fault{killSink, primary, inResync},
		fault{killKeeper, both, inResync},
		fault{killQEMU, second, atRest},
		fault{powerCut, primary, inPromotion},
		fault{powerCut, both, atRest},
	)
}

// TestRandomFaults is the long form. Each seed is a round of ten faults on a new volume. A seed fixes the faults,
// but not their timing. Of four rounds, one writes files to a default mount, one scatters writes between two machines,
// so that each join depends on the marks, and two run the databases.
func TestRandomFaults(t *testing.T) {
	var first, last uint64
	if seeds := os.Getenv("ORCH_MIRROR_FAULTS"); seeds == "" {
		t.Skip("set ORCH_MIRROR_FAULTS=FIRST-LAST, or run make test-mirror-faults")
	} else if _, err := fmt.Sscanf(seeds, "%d-%d", &first, &last); err != nil || last < first {
		t.Fatalf("ORCH_MIRROR_FAULTS is %q, and not FIRST-LAST", seeds)
	}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o := options{apps: uploads()}
			switch seed % 4 {
			case 1:
				o = options{apps: scatter(), selfFlush: true, twoMachines: true}
			case 2, 3:
				o = options{apps: databases(t), selfFlush: true}
			}
			w, r := newWorld(t, o), rand.New(rand.NewPCG(seed, 0))
			w.leader.flaky.Store(true)
			for range 10 {
				f := randomFault(r)
				if o.twoMachines && f.moment == forGood { // nothing heals without the victim
					f.moment = atRest
				}
				w.suffer(r, f)
			}
			w.finish()
		})
	}
}
