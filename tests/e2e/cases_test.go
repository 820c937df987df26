package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/lab"
)

// userCase is a compose file as users have it, and the result that they expect. The name is that of
// its folder in testdata/cases.
//
// All cases share one lab and run in parallel, so their stacks, published ports and external
// networks need names of their own. The lab's removal removes whatever they leave.
//
// Faults that smaller tests show have no case here:
//
//	names given twice     TestGivenTwice of pkg/compose
//	optional variables    TestMessages of pkg/compose, with testdata/warned/unset.yaml
//	anonymous volumes     testVolume, and volumes_anonymous_test.go of pkg/docker, anonymous_test.go of pkg/plan/scheduler and pkg/manager/control
//	deploy after rollback TestStackWatch of cmd/orch/internal/converge
//	crash after a moment  TestStackWatch of cmd/orch/internal/converge, TestStatus of pkg/manager/control
//	logging driver none   TestPlanFilters of pkg/plan/scheduler
//	resolver 127.0.0.11   TestNameServer of pkg/net/netdev
//	volume options        TestDiffers of pkg/manager/control
type userCase struct {
	name string
	run  func(*testing.T, *desk)
}

// cases has the cases of all files of this package, which add them in init.
var cases []userCase

// The cases mostly wait, so together they count as one lab. With t.Parallel, each would take the place of a lab.
const casesAtOnce = 3

func TestCases(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC})
	var running errgroup.Group
	running.SetLimit(casesAtOnce)
	for _, tc := range cases {
		running.Go(func() error {
			t.Run(tc.name, func(t *testing.T) { tc.run(t, newCaseDesk(t, c, tc.name)) })
			return nil
		})
	}
	running.Wait()
}

func newCaseDesk(t *testing.T, c *cluster, name string) *desk {
	d := &desk{cluster: c, dir: t.TempDir(), env: []string{"IMAGE=" + probeImage("v1")}}
	mustDo(t, os.CopyFS(d.dir, os.DirFS(filepath.Join("testdata", "cases", name))))
	return d
}

// desk is where a case's user works: a directory on the node n1.
type desk struct {
	*cluster
	dir string   // has a copy of the case's files
	env []string // of the commands: KEY=VALUE. IMAGE is the probe's image
}

// try runs an orch command, and returns all its output.
func (d *desk) try(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out strings.Builder
	cmd := exec.CommandContext(t.Context(), d.orch, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = d.dir, d.env, &out, &out
	err := d.Spawn("n1", cmd)
	if err == nil {
		err = cmd.Wait()
	}
	return out.String(), err
}

// do runs an orch command, which must succeed and say these words.
func (d *desk) do(t *testing.T, words []string, args ...string) string {
	t.Helper()
	out, err := d.try(t, args...)
	if err != nil {
		t.Fatalf("orch %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	says(t, out, words)
	return out
}

// fail runs an orch command, which must fail and say these words.
func (d *desk) fail(t *testing.T, words []string, args ...string) string {
	t.Helper()
	out, err := d.try(t, args...)
	if err == nil {
		t.Fatalf("orch %s succeeded:\n%s", strings.Join(args, " "), out)
	}
	says(t, out, words)
	return out
}
