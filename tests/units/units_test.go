// Package units tests the units of packaging/ with a real systemd.
package units

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
)

const packaging = "../../packaging/"

// vpns are units as their projects and Debian name them.
var vpns = []string{
	"tailscaled", "netbird", "netbird@wt0", "zerotier-one", "nebula", "nebula@office",
	"wg-quick@any0", "openvpn@office", "openvpn-client@office", "openvpn-server@office", "tinc@office",
}

// shutDown runs a user's systemd in new namespaces, starts all units at once as a boot does, and shuts down. The
// link makes systemctl call that systemd.
const shutDown = `mount --make-rprivate /; mount -t proc proc /proc; mount -t tmpfs run /run
mount -t tmpfs none /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup
mkdir -p /run/systemd/system /run/user; ln -s /run/user/systemd/private /run/systemd/private
export XDG_RUNTIME_DIR=/run/user HOME=/run/user
/lib/systemd/systemd --user --unit=boot.target &
for unit in "$@" orch.service; do until systemctl --quiet is-active "$unit" 2>/dev/null; do sleep 0.1; done; done
systemctl restart orch.service
: >"$LOG"
systemctl start --no-block exit.target
wait`

// The daemon stops before any VPN, and starts although a VPN hangs.
func TestOrchStopsBeforeVPNs(t *testing.T) {
	need.Root(t)
	need.Program(t, "systemctl")
	dir := t.TempDir()
	log := filepath.Join(dir, "stops")
	standIn := func(start, stop string) string {
		return fmt.Sprintf("[Service]\nType=oneshot\nRemainAfterExit=yes\nRestart=no\nExecStart=\nExecStart=%s\nExecStop=/bin/sh -c '%s echo %%N >>%s'\n", start, stop, log)
	}
	files := packagedUnits(t)
	// The handover takes a moment, in which a VPN without an order would stop.
	files["orch.service.d/test.conf"] = standIn("/bin/true", "sleep 0.3;") + "EnvironmentFile=\nLimitNOFILE=1024\nLimitMEMLOCK=64K\nOOMScoreAdjust=0\n"
	files["wg-quick@hangs.service"] = standIn("/bin/sleep infinity", "")
	var services []string
	for _, vpn := range vpns {
		files[regexp.MustCompile(`@.*`).ReplaceAllString(vpn, "@")+".service"] = standIn("/bin/true", "")
		services = append(services, vpn+".service")
	}
	files["boot.target"] = "[Unit]\nDefaultDependencies=no\nWants=orch.service wg-quick@hangs.service " + strings.Join(services, " ") + "\n"
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", shutDown, "sh"}, services...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LOG=" + log, "SYSTEMD_UNIT_PATH=" + dir + ":/usr/lib/systemd/user", "SYSTEMD_LOG_TARGET=console"}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWCGROUP,
		UseCgroupFD: true, CgroupFD: newCgroup(t),
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	stops := strings.Fields(read(t, log))
	slices.Sort(stops[min(1, len(stops)):])
	if diff := cmp.Diff(append([]string{"orch"}, slices.Sorted(slices.Values(vpns))...), stops); diff != "" {
		t.Errorf("the order of the stops (-want +got):\n%s", diff)
	}
}

func TestInstallScriptHasThePackagesVPNs(t *testing.T) {
	listed := regexp.MustCompile(`for vpn in (.*); do`).FindStringSubmatch(read(t, packaging+"install.sh"))
	var packaged []string
	for name := range packagedUnits(t) {
		if vpn, isDropIn := strings.CutSuffix(name, "@.service.d/orch.conf"); isDropIn {
			packaged = append(packaged, vpn)
		}
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(packaged)), slices.Sorted(strings.FieldsSeq(listed[1]))); diff != "" {
		t.Errorf("(-nfpm.yaml +install.sh):\n%s", diff)
	}
}

// packagedUnits returns the files that the packages have for systemd, by their paths in its directory.
func packagedUnits(t *testing.T) map[string]string {
	files := make(map[string]string)
	line := regexp.MustCompile(`src: packaging/(\S+), dst: /usr/lib/systemd/system/(\S+)}`)
	for _, found := range line.FindAllStringSubmatch(read(t, packaging+"nfpm.yaml"), -1) {
		files[found[2]] = read(t, packaging+found[1])
	}
	return files
}

// newCgroup returns the descriptor of a control group that ends with the test.
func newCgroup(t *testing.T) int {
	root := "/sys/fs/cgroup"
	if _, err := os.Stat(root + "/unified"); err == nil {
		root += "/unified"
	}
	dir, err := os.MkdirTemp(root, "orch-units-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("find", dir, "-type", "d", "-delete").CombinedOutput(); err != nil {
			t.Errorf("remove the control group: %v: %s", err, out)
		}
	})
	group, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { group.Close() })
	return int(group.Fd())
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
