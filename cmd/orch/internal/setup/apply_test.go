package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/remote"
)

// failingSSH runs nothing. It answers that each script with the word "broken" has failed.
const failingSSH = `#!/bin/sh
[ "$1" = -G ] && exit
for loop; do :; done
marker=$(echo "$loop" | cut -d' ' -f4)
answer() { echo "$marker $1"; echo "$marker" >&2; }
answer 0
while read -r request; do
	case $request in
	*'echo root'*) echo root; answer 0 ;;
	*broken*) echo "no such package" >&2; answer 100 ;;
	*) answer 0 ;;
	esac
done
`

func TestOnlyOptionalStepsMayFail(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(failingSSH), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	host, err := remote.Parse("root@n1")
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	for _, optional := range []bool{true, false} {
		var out strings.Builder
		steps := []step{{title: "install qemu", script: "broken", optional: optional}, {title: "next step", script: "true"}}
		err := (&run{out: &out}).prepare(t.Context(), &plan{changes: []*change{{machine: &machine{name: "root@n1", host: host}, steps: steps}}})
		warned := strings.Contains(out.String(), "warning: the setup continues, but failed to install qemu") && strings.Contains(out.String(), "no such package")
		if (err == nil) != optional || warned != optional || strings.Contains(out.String(), "next step") != optional {
			t.Errorf("optional is %v: %v\n%s", optional, err, &out)
		}
	}
}
