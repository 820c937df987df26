package packages

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/need"
)

// dpkg and rpm take this version's package for an upgrade of each release, and later versions for an upgrade of it.
func TestOrderOfVersions(t *testing.T) {
	need.Program(t, "dpkg")
	need.Program(t, "rpm")
	source, err := openSourceCode(t.Context(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	today := fileName.FindStringSubmatch(source.Files()[0].Name)[1]
	var major, minor, patch int
	if _, err := fmt.Sscanf(today, "%d.%d.%d+", &major, &minor, &patch); err != nil {
		t.Fatalf("read the version %s: %v", today, err)
	}
	// The dates run against the order: the numbers must decide.
	const early, late = "+20200101000000.ffffffffffff", "+20991231235959.000000000000"
	ascending := []string{
		"0.3" + late, "0.4" + late, "0.5" + late,
		fmt.Sprintf("%d.%d.%d%s", major, minor, patch, early),
		today,
		fmt.Sprintf("%d.%d.%d%s", major, minor, patch+1, early),
		fmt.Sprintf("%d.%d.0%s", major, minor+1, early),
		fmt.Sprintf("%d.%d.0%s", major, minor+10, early),
	}
	for i, newer := range ascending[1:] {
		older := ascending[i]
		if err := exec.CommandContext(t.Context(), "dpkg", "--compare-versions", older, "lt", newer).Run(); err != nil {
			t.Errorf("for dpkg, %s is not before %s: %v", older, newer, err)
		}
		out, err := exec.CommandContext(t.Context(), "rpm", "--eval", fmt.Sprintf("%%{lua:print(rpm.vercmp(%q, %q))}", older, newer)).Output()
		if strings.TrimSpace(string(out)) != "-1" {
			t.Errorf("for rpm, %s is not before %s: %q, %v", older, newer, out, err)
		}
	}
}
