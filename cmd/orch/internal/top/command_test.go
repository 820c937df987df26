package top

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
)

func TestTopPrints(t *testing.T) {
	const head = `14:02:00   1/2 nodes   2 services   2 tasks

BROKEN   n2 down 4m: it does not respond
         shop_web 1/2: no node has memory
CHANGED  10s ago  node n2 down
          1h ago  service shop_web scaled: from 1 to 2 replicas

NODE   TASKS    CORES   CPU    MEMORY   MEM   DISK   CONNS   NEW/S   NOTE
n1         2   1.50/4   38%   4.0 GiB   50%    40%      52     2.5
n2         -        -     -         -     -      -       -       -   is down

`
	host := cmdtest.ServeTop(t, clitest.Cluster(), new(atomic.Bool))
	for args, want := range map[string]string{
		"": head + `SERVICE    TASKS   CORES    MEMORY   CONNS   NEW/S   REQ/S   HANDSHAKE
shop_web   1/2      1.25   340 MiB      12     2.5     120      1.2 ms
shop_db    1/1      0.10   3.0 GiB      40       0
`,
		"shop_db": head + `TASK        NODE   CORES    MEMORY   OF LIMIT   CONNS   NEW/S   HANDSHAKE
shop_db.1   n1      0.10   3.0 GiB        75%      40       0
`,
		"--sort memory --format {{.name}}":                    "n1\nn2\nshop_db\nshop_web\n",
		"--sort connections --tasks --format {{.name}}":       "n1\nn2\nshop_db.1\nshop_web.1\n",
		"--format {{.kind}},{{.cpu}},{{.error}},{{.problem}}": "node,1.5,,\nnode,0,is down,down 4m: it does not respond\nservice,1.25,,1/2: no node has memory\nservice,0.1,,\n",
	} {
		got, err := orch.Output(append([]string{"top", "--host", host}, strings.Fields(args)...)...)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", args, err, diff)
		}
	}
	for args, want := range map[string]string{"--sort disk": "give cpu, memory", "nothing": "nothing", "--format yaml": "give table, json"} {
		if _, err := orch.Output(append([]string{"top", "--host", host}, strings.Fields(args)...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}

func TestTopWithoutLeader(t *testing.T) {
	c := clitest.Cluster()
	c.Nodes[0].Leader = false
	if got, err := orch.Output("top", "--host", cmdtest.ServeTop(t, c, new(atomic.Bool))); err != nil || !strings.Contains(got, "BROKEN   cluster no leader") {
		t.Errorf("%v\n%s", err, got)
	}
}

// In a terminal top follows keys, the size and the manager, and leaves the terminal as it was.
func TestTopInTerminal(t *testing.T) {
	var gone atomic.Bool
	host := cmdtest.ServeTop(t, clitest.Cluster(), &gone)
	user, tty := clitest.OpenTerminal(t)
	modes := func() unix.Termios {
		modes, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS)
		if err != nil {
			t.Fatal(err)
		}
		return *modes
	}
	before := modes()
	var mu sync.Mutex
	var shown string
	go func() {
		for buffer := make([]byte, 4096); ; {
			n, err := user.Read(buffer)
			if err != nil {
				return
			}
			mu.Lock()
			shown += string(buffer[:n])
			mu.Unlock()
		}
	}()
	await := func(pattern string) {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			mu.Lock()
			screen := shown[max(0, strings.LastIndex(shown, "\x1b[1H")):]
			mu.Unlock()
			if regexp.MustCompile(pattern).MatchString(screen) {
				return
			} else if time.Now().After(end) {
				t.Fatalf("%q lacks %q", screen, pattern)
			}
		}
	}
	root, ended := orch.Root(), make(chan error, 1)
	root.SetIn(tty)
	root.SetOut(terminal.Writer{File: tty})
	root.SetArgs([]string{"top", "--host", host})
	go func() { ended <- root.ExecuteContext(t.Context()) }()
	await(`shop_web   1/2.*shop_db.*\[24H.*by cpu`)
	fmt.Fprint(user, "m")
	await(`shop_db    1/1.*shop_web.*by memory`)
	fmt.Fprint(user, "tc")
	await(`shop_web\.1.*shop_db\.1.*by cpu`)
	if err := unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 30, Col: 100}); err != nil {
		t.Fatal(err)
	}
	await(`\[30H.*by cpu`) // with the next refresh: this is not the process's own terminal
	await(`CHANGED  10s ago  node n2 down[^a]* 1h ago`)
	gone.Store(true)
	await(`shop_db\.1.*NOT LIVE: gone \\u001b`)
	fmt.Fprint(user, "q")
	if err := clitest.Within(t, "the end", ended); err != nil {
		t.Error(err)
	}
	await(`\[\?7h\x1b\[\?25h\x1b\[\?1049l$`) // wrapping, the cursor and the main screen are back
	if after := modes(); after != before {
		t.Errorf("the terminal's modes are %+v, and were %+v", after, before)
	}
}
