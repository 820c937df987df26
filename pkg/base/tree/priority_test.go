package tree

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/need"
)

// The jail hides /sys from the thread that starts the program. The program gets its control group all the same.
func TestJailedProgramsYield(t *testing.T) {
	need.Root(t)
	cmd := command(t.Context(), "sh", "-c", "echo started; read -r _; true")
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	must(t, inErr, outErr)
	defer in.Close()
	ended, dir := make(chan error, 1), t.TempDir()
	go func() { ended <- runJailed(cmd, dir, false, levelOf(false)) }()
	if !bufio.NewScanner(out).Scan() {
		t.Fatal(<-ended)
	}
	name := fmt.Sprint("orch-work-", cmd.Process.Pid)
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", cmd.Process.Pid))
	must(t, err, in.Close(), <-ended)
	if !strings.Contains(string(groups), name) {
		t.Errorf("the program has no group of its own:\n%s", groups)
	}
	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/cpu"} {
		if _, err := os.Stat(filepath.Join(root, name)); err == nil {
			t.Errorf("%s is left in %s", name, root)
		}
	}
}
