package doctorcmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/plan/doctor"
)

func TestPrintFindings(t *testing.T) {
	var out bytes.Buffer
	err := printFindings(&out, []doctor.Finding{
		{Node: "n1", Check: "clock", Level: doctor.OK, Found: "right"},
		{Node: "n1", Check: "MTU", Level: doctor.Fail, Found: "too large", Do: "make it smaller", See: "a page"},
	}, okListed)
	want := `
n1   ok     clock   right
n1   fail   MTU     too large
                      -> make it smaller
                         see a page

1 ok, 0 warn, 1 fail
`
	if diff := cmp.Diff(strings.TrimPrefix(want, "\n"), out.String()); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
