package rebootcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/cmd/orch/internal/upgrade"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// machine is a node's machine.
type machine interface {
	upgrade.KeyReader
	// Look changes nothing. It fails unless the machine's daemon responds.
	Look(context.Context) (facts, error)
	// RunCommand runs the user's command. After an error other than a *remote.ScriptError, the command may still run.
	RunCommand(ctx context.Context, command string) error
	// Reboot begins a reboot, unless the machine has another boot ID by now.
	Reboot(ctx context.Context, boot string) error
	Unlock(ctx context.Context, key string) error
	Close()
}

// facts describe a machine.
type facts struct {
	Node     api.NodeID
	Boot     string // changes with each boot
	Required bool   // the system asks for a reboot
	Unsure   bool   // the program that tells Required has failed
	Locked   bool   // the daemon waits for `orch unlock`
}

// needsReboot answers --if-required.
func (f facts) needsReboot(hostname string) (bool, error) {
	if f.Unsure {
		return false, fmt.Errorf("%s cannot tell whether it needs a reboot, because `needs-restarting -r` fails there: repair that, or leave out --if-required", hostname)
	}
	return f.Required, nil
}

// sshMachine is a machine that ssh reaches.
type sshMachine struct{ *remote.Host }

const (
	bootIDFile = "/proc/sys/kernel/random/boot_id"
	// localOrch runs the daemon's own program, and talks to that daemon.
	localOrch = `"/proc/$(systemctl show --value -p MainPID orch.service)/exe" --context default`
)

// hasNewKernel succeeds if a kernel was installed after the boot. The find of uutils cannot compare with such a time.
const hasNewKernel = `stat -c %Z /boot/vmlinu* 2>/dev/null | awk -v boot="$(sed -n 's/^btime //p' /proc/stat)" '$1 > boot' | grep -q .`

// Debian writes /run/reboot-required only if unattended-upgrades is installed, so a kernel from after the boot counts too.
const lookScript = `[ -d /run/systemd/system ] || { echo "the machine has no systemd: drain it, and reboot it by hand" >&2; exit 1; }
info=$(` + localOrch + ` info --format json 2>/dev/null) || { echo "no orch daemon responds there: see journalctl -u orch" >&2; exit 1; }
required=false unsure=false
if [ -e /run/reboot-required ] || [ -e /run/reboot-needed ] ||
	` + hasNewKernel + ` ||
	{ export LC_ALL=C; needs-restarting -r || dnf -C needs-restarting -r; } 2>/dev/null | grep -q 'Reboot is required'; then
	required=true
elif command -v needs-restarting >/dev/null && ! needs-restarting -r >/dev/null 2>&1; then
	unsure=true
fi
printf '{"boot": "%s", "required": %s, "unsure": %s, "info": %s}' "$(cat ` + bootIDFile + `)" $required $unsure "$info"`

func (m sshMachine) Look(ctx context.Context) (facts, error) {
	out, err := m.run(ctx, lookScript)
	if err != nil {
		return facts{}, err
	}
	var seen struct {
		Boot     string
		Required bool
		Unsure   bool
		Info     api.Info
	}
	if err := json.Unmarshal([]byte(out), &seen); err != nil {
		return facts{}, fmt.Errorf("%s: read the output of orch info: %w", m, err)
	}
	return facts{Node: seen.Info.Node.ID, Boot: seen.Boot, Required: seen.Required, Unsure: seen.Unsure, Locked: seen.Info.Locked}, nil
}

// run runs a script that may be repeated. The connection may have broken during the turns of other machines.
func (m sshMachine) run(ctx context.Context, script string) (string, error) {
	out, err := m.Run(ctx, script, nil)
	if errors.Is(err, remote.ErrBroken) {
		return m.Run(ctx, script, nil)
	}
	return out, err
}

// commandLog has the output of the last --run on a machine.
const commandLog = "/var/log/orch-reboot.log"

// unattended answers the questions of apt and dpkg, which would fail without a terminal. dpkg keeps an edited
// configuration file, unless the command says --force-confnew; its other two values are its defaults. apt waits for
// another installation. rpm asks nothing.
const unattended = `export DEBIAN_FRONTEND=noninteractive DPKG_FORCE=security-mac,downgrade,confold
if command -v apt-get >/dev/null && [ -z "$APT_CONFIG" ]; then
	export APT_CONFIG="$(mktemp)"
	trap 'rm -f "$APT_CONFIG"' EXIT
	chmod 644 "$APT_CONFIG"
	echo 'DPkg::Lock::Timeout "600";' >"$APT_CONFIG"
fi
`

func (m sshMachine) RunCommand(ctx context.Context, command string) error {
	if _, err := m.run(ctx, ":"); err != nil {
		return err
	}
	return m.RunToEnd(ctx, unattended+fmt.Sprintf(`(umask 077; : >%s)
sh -ec %s >>%[1]s 2>&1 || { status=$?; tail %[1]s; exit $status; }`, commandLog, shell.Quote(command)))
}

// Reboot waits for the command of an earlier run, and for an upgrade of orch: RunToEnd has them take turns.
func (m sshMachine) Reboot(ctx context.Context, boot string) error {
	err := m.RunToEnd(ctx, fmt.Sprintf(`[ "$(cat %s)" != %s ] || systemctl reboot`, bootIDFile, shell.Quote(boot)))
	m.Close()
	const lastExitCode = 128 // a higher status means a signal
	if failure, is := errors.AsType[*remote.ScriptError](err); errors.Is(err, remote.ErrBroken) || is && failure.Status > lastExitCode {
		return nil // the shutdown has ended the login
	}
	return err
}

func (m sshMachine) Unlock(ctx context.Context, key string) error {
	_, err := m.Run(ctx, localOrch+" unlock", strings.NewReader(key+"\n"))
	return err
}

func (m sshMachine) UnlockKey(ctx context.Context) (string, error) {
	return upgrade.SSHMachine(m).UnlockKey(ctx)
}
