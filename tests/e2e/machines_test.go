package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/lab"
)

// machines gives the nodes of a lab what `orch cluster reboot` and a daemon's shutdown need: ssh, systemctl and a
// boot ID. tests/hosts has the real ones. Each node has a directory of its name, with the files of its state.
type machines struct{ dir string }

// sshOfMachines runs the scripts here, with the node's files in place of this machine's. A mount namespace would keep
// the lab's mirrors mounted.
const sshOfMachines = `#!/bin/sh
[ "$1" != -G ] || exit 0
while [ "$1" != -- ]; do shift; done
export MACHINE="$(dirname "$0")/${2#*@}"
[ ! -e "$MACHINE/off" ] || { echo "ssh: connect to host $2 port 22: Connection refused" >&2; exit 255; }
sed -u "s#/proc/sys/kernel/random/boot_id#$MACHINE/boot#g; s#/run/systemd/system#$MACHINE#g; s#/run/lock/#$MACHINE/#g" | sh -c "$3"
`

// systemctlOfMachines names a "process" whose exe is the script in the node's directory. Only the daemon of a machine
// that shuts down ends, so it may ask for any machine.
const systemctlOfMachines = `#!/bin/sh
case $1 in
show) echo "..$MACHINE" ;;
reboot) touch "$MACHINE/reboot" ;;
is-system-running) if ls "$(dirname "$0")"/*/reboot >/dev/null 2>&1; then echo stopping; else echo running; fi ;;
*) exit 1 ;;
esac
`

// newMachines must precede the lab, whose daemons inherit the environment.
func newMachines(t *testing.T) machines {
	t.Helper()
	m := machines{t.TempDir()}
	mustDo(t, os.WriteFile(filepath.Join(m.dir, "ssh"), []byte(sshOfMachines), 0o755))
	mustDo(t, os.WriteFile(filepath.Join(m.dir, "systemctl"), []byte(systemctlOfMachines), 0o755))
	t.Setenv("PATH", m.dir+":"+os.Getenv("PATH"))
	t.Setenv("INVOCATION_ID", "lab")
	return m
}

func (m machines) file(n *lab.Node, name string) string { return filepath.Join(m.dir, n.Name, name) }

// add gives a node its files, and returns its destination for ssh.
func (m machines) add(t *testing.T, c *cluster, n *lab.Node) string {
	t.Helper()
	mustDo(t, os.Mkdir(filepath.Join(m.dir, n.Name), 0o755))
	mustDo(t, os.WriteFile(m.file(n, "boot"), []byte("first"), 0o644))
	withoutContext := fmt.Sprintf("#!/bin/sh\nshift 2\nexec %s --host %s \"$@\"\n", c.orch, n.Host())
	mustDo(t, os.WriteFile(m.file(n, "exe"), []byte(withoutContext), 0o755))
	return "root@" + n.Name
}

// rebootWhenTold waits for `systemctl reboot` on a machine, shuts it down, and leaves it off for some time.
func (m machines) rebootWhenTold(ctx context.Context, c *cluster, n *lab.Node, off time.Duration) error {
	isTold := func() bool {
		_, err := os.Stat(m.file(n, "reboot"))
		return err == nil
	}
	if !wait.Poll(ctx, pollEach, isTold) {
		return fmt.Errorf("nobody has rebooted %s", n.Name)
	}
	if err := os.WriteFile(m.file(n, "off"), nil, 0o644); err != nil {
		return err
	}
	if err := c.StopDaemon(ctx, n.Name); err != nil {
		return err
	}
	if err := c.Kill(ctx, n.Name); err != nil {
		return err
	}
	pause(ctx, off)
	if err := os.WriteFile(m.file(n, "boot"), []byte("second"), 0o644); err != nil {
		return err
	}
	if err := c.Start(ctx, n.Name); err != nil {
		return err
	}
	return errors.Join(os.Remove(m.file(n, "reboot")), os.Remove(m.file(n, "off")))
}
