package converge

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
)

// A terminal gets the same lines only once, and overwrites them when they change.
func TestProgressOverwrites(t *testing.T) {
	shown, tty := clitest.OpenTerminal(t)
	if err := unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 5, Col: 60}); err != nil {
		t.Fatal(err)
	}
	status := &api.StackStatus{Services: manyServices(100)}
	p := newDisplay(tty, time.Now(), Goal{})
	p.show(status)
	p.show(status)
	status.Services[0].UpToDate++
	p.show(status)
	tty.Close()
	got, _ := io.ReadAll(shown)
	if lines, ups := bytes.Count(got, []byte("\n")), bytes.Count(got, []byte("\x1b[4A\x1b[J")); lines != 8 || ups != 1 {
		t.Errorf("%d lines, overwritten %d times; want 8 and 1:\n%q", lines, ups, got)
	}
}

func manyServices(n int) (list []api.ServiceStatus) {
	for i := range n {
		list = append(list, api.ServiceStatus{Name: fmt.Sprintf("s%d", i), Desired: 2})
	}
	return list
}

// Lines must fit the terminal: else parts of them would stay when they are overwritten.
func TestProgressFitsTerminal(t *testing.T) {
	const width, height = 70, 5
	services := manyServices(100)
	services[0].UpToDate, services[0].Converged = 2, true
	services[99].Reason = "waits for shop_database to be healthy"
	line := func(i int) string { return terminal.Cut(bar(services[i]), width) }
	for n, want := range map[int][]string{
		4:   {line(0), line(1), line(2), line(3)},
		5:   {line(1), line(2), line(3), "  1 of 5 services are done"},
		100: {line(99), line(1), line(2), "  1 of 100 services are done"},
	} {
		got := screen(services[:n], height, width)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%d services (-want +got):\n%s", n, diff)
		}
		if utf8.RuneCountInString(got[0]) >= width {
			t.Errorf("%q does not fit %d columns", got[0], width)
		}
	}
}

// told returns the lines of a journal, without their times.
func told(out *bytes.Buffer) (lines []string) {
	for line := range strings.Lines(out.String()) {
		_, text, _ := strings.Cut(strings.TrimSpace(line), "s  ")
		lines = append(lines, text)
	}
	return lines
}

// Without a terminal, quick steps get no line, and neither does a new leader's ignorance.
func TestProgressShowsChanges(t *testing.T) {
	var out bytes.Buffer
	p := newDisplay(&out, time.Now(), Goal{Goal: api.Goal{Services: map[string]api.Aim{"web": api.AimChanged, "db": api.AimUnchanged}}})
	for _, step := range []struct {
		running, upToDate int
		newLeader         bool
	}{{0, 0, false}, {1, 0, false}, {1, 1, false}, {1, 0, true}, {1, 1, false}, {0, 0, false}, {2, 2, false}, {2, 0, true}, {2, 2, false}} {
		db := api.ServiceStatus{Name: "db", Desired: 1, Running: 1, UpToDate: 1, Converged: true}
		if step.newLeader {
			db.UpToDate, db.Converged = 0, false
		}
		web := api.ServiceStatus{Name: "web", Desired: 2, Running: step.running, UpToDate: step.upToDate, Converged: step.upToDate == 2}
		p.show(&api.StackStatus{Services: []api.ServiceStatus{db, web}})
	}
	if diff := cmp.Diff([]string{"web: 2 of 2 run, ready"}, told(&out)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A wait for the same deploy is told if it lasts, and any other reason at once. Each is told once, and is not cut.
func TestProgressTellsOfDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		p := newDisplay(&out, time.Now(), GoalOf(1, api.AimChanged, "web", "migrate"))
		stop := p.remind(t.Context())
		crash := "web.1: exited: " + strings.Repeat("long ", 50) + "error"
		for _, step := range []struct {
			reason   string
			failures int
			lasts    time.Duration
		}{
			{"waits for db to start", 0, 0}, {"waits for migrate to start", 0, 5 * time.Second}, {"waits for migrate to complete", 0, time.Hour},
			{crash + "\n  at main.js", 1, 0}, {"", 1, 0}, {crash, 2, time.Hour},
		} {
			p.show(&api.StackStatus{Services: []api.ServiceStatus{{Name: "web", Desired: 1, Reason: step.reason, Failures: step.failures}}})
			time.Sleep(step.lasts)
		}
		stop()
		want := []string{"web: 0 of 1 run, waits for db to start", "web: 0 of 1 run, waits for migrate to complete", "web: 0 of 1 run, " + crash}
		if diff := cmp.Diff(want, told(&out)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestProgressWords(t *testing.T) {
	updating := api.ServiceStatus{Desired: 2, Running: 2, Update: &api.UpdateStatus{State: api.UpdateRunning}}
	door := api.ServiceStatus{Name: api.DoorServiceName, Desired: 3}
	got := []string{
		state(updating),
		outcome([]api.ServiceStatus{{Desired: 0}, door}),
		outcome([]api.ServiceStatus{{Desired: 0}, {Desired: 1}}),
		outcome([]api.ServiceStatus{door}),
	}
	want := []string{"2 of 2 run, 0 up to date, updating", "no task runs", "everything runs", "everything runs"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A script that still runs may fail yet, and its status is that of any service.
func TestOnlyEndedTasksAreDone(t *testing.T) {
	got := []string{
		state(api.ServiceStatus{Desired: 1, Running: 1, UpToDate: 1, Converged: true}),
		state(api.ServiceStatus{Desired: 1, Completed: 1, Converged: true}),
	}
	if diff := cmp.Diff([]string{"1 of 1 run, ready", "0 of 1 run, 1 completed, done"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
