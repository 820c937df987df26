package taskcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Variables come from files and flags, as with docker exec. A name without a value means this process's.
func TestVariables(t *testing.T) {
	t.Setenv("HANDS_HERE", "here")
	file := filepath.Join(t.TempDir(), "env")
	if err := os.WriteFile(file, []byte("\ufeff# comment\n\nA=1\r\n  B=two words \nHANDS_HERE\nHANDS_NOWHERE\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := variables([]string{"A=3", "C=", "HANDS_HERE", "HANDS_NOWHERE"}, []string{file})
	if diff := cmp.Diff([]string{"A=1", "B=two words ", "HANDS_HERE=here", "A=3", "C=", "HANDS_HERE=here"}, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	if err := os.WriteFile(file, []byte("A=1\nexport B=2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := variables(nil, []string{file}); err == nil || !strings.Contains(err.Error(), file+":2:") {
		t.Errorf("a wrong line: %v", err)
	}
}
