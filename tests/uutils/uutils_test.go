// Package uutils runs orch's scripts and copies with the programs that Ubuntu has in place of GNU's coreutils and of sudo.
package uutils

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/orch-dev/orch/tests/debian"
	"github.com/orch-dev/orch/tests/need"
)

// libraries are those that the programs need in a newer version than an older Debian has.
var libraries = []string{"libc6", "libgcc-s1", "libselinux1", "libpcre2-8-0", "libsystemd0"}

// releases has the packages of each Debian release. Only Debian 13 has rust-findutils.
var releases = []struct {
	suite    string
	packages []string
	// kept are the programs that stay GNU's.
	kept []string
}{
	// The cp of uutils 0.0.30 cannot copy a volume, and reports that. Ubuntu has kept GNU's cp up to 26.04.
	{"trixie", []string{"rust-coreutils", "sudo-rs", "rust-findutils"}, []string{"cp"}},
	{"forky", []string{"rust-coreutils", "sudo-rs", "rust-diffutils"}, nil},
}

// callers are the tests that run outside programs, or scripts, as a machine does.
var callers = []struct{ pkg, tests string }{
	{"cmd/orch/internal/remote", "."},
	{"cmd/orch/internal/packages", "^TestUpload$"},
	{"cmd/orch/internal/setup", "^Test(LookAtThisMachine|OwnFlows|AddFlag|SeparateCLI)$"},
	{"cmd/orch/internal/upgrade", "^TestKeepRepacksTheInstalledFiles$"},
	{"cmd/orch/internal/rebootcmd", "^Test(CommandMeetsNoQuestionOfApt|HasNewKernel)$"},
	{"pkg/base/tree", "^Test(Copy|FileSystems|Send)"},
	{"pkg/storage/backups/work", "^Test(Move|FinalCopy|RsyncEnds)"},
	{"tests/uutils", "^TestScripts$"},
}

// TestRustPrograms is make test-uutils. Each test binary runs in a mount namespace of its own, where the programs
// cover this machine's.
func TestRustPrograms(t *testing.T) {
	need.Root(t)
	if os.Getenv("ORCH_UUTILS") == "" {
		t.Skip("make test-uutils runs this test")
	}
	for _, release := range releases {
		t.Run(release.suite, func(t *testing.T) {
			a := debian.Archive{Suite: release.suite, Dir: t.TempDir()}
			if err := a.Update(t.Context()); err != nil {
				t.Fatal(err)
			}
			link := func(root string) error { return takeUsualNames(root, release.kept) }
			if err := a.Unpack(t.Context(), slices.Concat(release.packages, libraries), link); err != nil {
				t.Fatal(err)
			}
			enter := fmt.Sprintf(`unshare --mount sh -ec 'mount -t overlay -o lowerdir=%s/usr:/usr overlay /usr
[ /usr/bin/cat -ef /usr/bin/coreutils ]; exec "$@"' sh`, a.Root())
			for _, c := range callers {
				t.Run(filepath.Base(c.pkg), func(t *testing.T) {
					test := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", "-timeout=2m", "-v", "-exec", enter, "-run", c.tests, "../../"+c.pkg)
					out, err := test.CombinedOutput()
					if err != nil {
						t.Errorf("%v\n%s", err, out)
					}
				})
			}
		})
	}
}

// takeUsualNames links the programs into /usr/bin, as Ubuntu does. Debian keeps them in /usr/lib/cargo/bin.
func takeUsualNames(root string, kept []string) error {
	const cargo = "/usr/lib/cargo/bin"
	programs, err := filepath.Glob(root + cargo + "/*utils/*")
	if err != nil {
		return err
	}
	kept = append([]string{"hostname", "kill", "more", "uptime"}, kept...) // Ubuntu takes these from other packages
	for _, program := range append(programs, root+cargo+"/sudo") {
		name := filepath.Base(program)
		if slices.Contains(kept, name) {
			continue
		}
		if err := os.Symlink(program[len(root):], root+"/usr/bin/"+name); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	return os.Chmod(root+cargo+"/sudo", os.ModeSetuid|0o755)
}
