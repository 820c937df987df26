package packages

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/tests/need"
)

// localSSH runs ssh's command here, with its own directory in place of /var/tmp.
const localSSH = `#!/bin/sh
[ "$1" != -G ] || exit 0
for command; do :; done
exec unshare --mount sh -ec 'mount --bind "$0" /var/tmp; eval "$1"' "${0%/*}" "$command"
`

func TestUpload(t *testing.T) {
	need.Root(t)
	site := t.TempDir()
	// The cat of Ubuntu 26.04 can hang on a stream.
	for name, script := range map[string]string{"ssh": localSSH, "cat": "#!/bin/sh\nexit 1\n"} {
		if err := os.WriteFile(filepath.Join(site, name), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", site+":"+os.Getenv("PATH"))
	host, err := remote.Parse("machine")
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	file := &File{Name: "orch.deb", Content: bytes.Repeat([]byte("\x00\xff\n"), 1<<21+1)}
	dir, err := Upload(t.Context(), host, file)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(site, filepath.Base(dir), file.Name)); !bytes.Equal(got, file.Content) {
		t.Errorf("%d of %d bytes have arrived: %v", len(got), len(file.Content), err)
	}
}

// install.sh installs the manual and drops the pages of another version. The unit names an installed page. uninstall.sh leaves no file.
func TestInstallManual(t *testing.T) {
	need.Root(t)
	enterClone(t)
	t.Chdir("..")
	// The scripts see empty directories, a shell with the name systemd, and a systemctl that does nothing.
	const script = `for dir in /usr/local /etc /run; do mount -t tmpfs tmpfs $dir; done
		mkdir -p tools /etc/systemd/system; ln -s /bin/true tools/systemctl; PATH=$PWD/tools:$PATH
		install -D /dev/null /usr/local/share/doc/orch/stale.md
		umask 077
		sh packaging/install.sh ./fake >/dev/null
		find /usr/local/share/doc/orch -name stale.md -o ! -perm -o=r
		page=$(sed -n 's/^Documentation=file://p' /etc/systemd/system/orch.service)
		[ -f "/usr/local/${page#/usr/local/}" ] || echo "the unit's page $page"
		cp -a /usr/local installed
		sh packaging/uninstall.sh >/dev/null
		find /usr/local -type f -o -name orch`
	if wrong := runScript(t, fakeOrch+"ln -s /bin/sh systemd; unshare --mount --pid --fork --mount-proc ./systemd -e", []byte(script)); len(wrong) > 0 {
		t.Errorf("these files are missing, stale, unreadable or left behind:\n%s", wrong)
	}
	checkManual(t, "installed")
}
