package uutils

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// emptyMachine gives a script empty directories in place of those that orch's packages change. Its program "orch"
// writes one man page and prints its arguments.
const emptyMachine = `for dir in /usr/local /var/lib /run; do mount -t tmpfs tmpfs $dir; done
mkdir /run/upper /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc
rm -f /etc/default/orch /etc/systemd/system/orch.service
printf '#!/bin/sh\nif [ "$1" = man ]; then echo page >"$2/orch.1"; else echo "$@"; fi\n' >orch
chmod 755 orch
`

// TestScripts runs the scripts of the packages. It also has the commands of those scripts that need systemd or a provider.
func TestScripts(t *testing.T) {
	if os.Getenv("ORCH_UUTILS") == "" {
		t.Skip("make test-uutils runs this test")
	}
	repository, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, script, want string }{
		{"install twice, and uninstall", `for round in 1 2; do sh "$0/packaging/install.sh" ./orch >/dev/null; done
cd /usr/local; stat -c '%a %n' bin/orch /etc/default/orch share/man/man1/orch.1.gz share/orch/grafana/orch.json share/doc/orch/docs/on-call.md
sh "$0/packaging/uninstall.sh" >/dev/null; find . -type f`,
			"755 bin/orch\n644 /etc/default/orch\n644 share/man/man1/orch.1.gz\n644 share/orch/grafana/orch.json\n644 share/doc/orch/docs/on-call.md\n"},
		{"remove and purge", `mkdir -p /var/lib/orch/mirrors/kept /var/lib/orch/raft/log /run/orch; touch /var/lib/orch/node.json /run/orch/docker.sock
sh "$0/packaging/postinstall.sh"; sh "$0/packaging/preremove.sh" remove; ls /run/orch; sh "$0/packaging/postremove.sh" purge
find /var/lib/orch; [ ! -e /run/orch ]`,
			"/var/lib/orch\n/var/lib/orch/mirrors\n/var/lib/orch/mirrors/kept\n"},
		{"the way back of an upgrade", `install "/proc/$$/exe" old; cmp -s "/proc/$$/exe" old; ! cmp -s old orch || echo same
install old orch.old; mv -f orch.old orch; timeout 10 ./orch -c 'echo runs'; timeout 0.1 sleep 10 || echo $?
mkdir -p a/b; rmdir --ignore-fail-on-non-empty a "$(dirname a/b/file)"; ls a; seq 300 | tail -n 1; sleep 0.5`,
			"runs\n124\n300\n"},
		{"the set-up adds rules to a file", "for round in 1 2; do cat >>rules <<'END'\nrule\nEND\ndone; cat rules", "rule\nrule\n"},
		{"address hooks", `. "$0/examples/address-hooks/common.sh"; canonical WWW.Example.ORG.
printf ' a b\r\n' | tr -d ' \r\n'; printf 'c\n\n  d' | tr -s '\n ' ' ' | cut -c 1-300`,
			"www.example.org\nabc d\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			// Process 1 of the new PID namespace is not systemd, so no script calls systemctl.
			script := exec.CommandContext(t.Context(), "unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "sh", "-ec", "umask 022\n"+emptyMachine+c.script, repository)
			script.Dir = t.TempDir()
			out, err := script.CombinedOutput()
			if diff := cmp.Diff(c.want, string(out)); diff != "" || err != nil {
				t.Errorf("%v (-want +got):\n%s", err, diff)
			}
		})
	}
}
