package tree

import (
	"io"
	"os"
	"os/exec"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/oddtree"
)

// The cat of Ubuntu 26.04 hangs between a socket and a pipe. The test repeats itself in a mount namespace whose cat fails,
// unless make test-uutils has given it a real cat of uutils.
func TestSendNeedsNoCat(t *testing.T) {
	need.Root(t)
	need.Program(t, "rsync")
	if os.Getenv("ORCH_WITHOUT_CAT") == "" && os.Getenv("ORCH_UUTILS") == "" {
		const script = `mkdir "$1/bin"; printf '#!/bin/sh\nexit 1\n' >"$1/bin/cat"; chmod 755 "$1/bin/cat"
mount -t overlay -o "lowerdir=$1:/usr" overlay /usr
ORCH_WITHOUT_CAT=1 exec "$0" -test.run '^TestSendNeedsNoCat$' -test.timeout 2m`
		if out, err := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", script, os.Args[0], t.TempDir()).CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	from, to := t.TempDir(), t.TempDir()
	must(t, oddtree.Make(from))
	requests, request := io.Pipe()
	responses, respond := io.Pipe()
	received := make(chan error)
	go func() { received <- Receive(t.Context(), to, true, requests, respond, func() { respond.Close() }) }()
	_, err := Send(t.Context(), from, Baseline{}, true, responses, request)
	request.Close()
	must(t, err)
	must(t, <-received)
	if diff := cmp.Diff(describe(t, from), describe(t, to)); diff != "" {
		t.Errorf("the copy differs:\n%s", diff)
	}
}
