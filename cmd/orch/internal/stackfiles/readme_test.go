package stackfiles

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

// The docs' command makes a deploy without -c read both files. It keeps a last line of .env that has no line break.
func TestDocsNameBothFiles(t *testing.T) {
	for _, page := range []string{"README.md", "docs/guides/risks.md"} {
		t.Run(page, func(t *testing.T) {
			text, err := os.ReadFile("../../../../" + page)
			if err != nil {
				t.Fatal(err)
			}
			command := regexp.MustCompile(`laptop\$ (.*COMPOSE_FILE.*)`).FindSubmatch(text)
			if command == nil {
				t.Fatal("no command sets COMPOSE_FILE")
			}
			t.Chdir(t.TempDir())
			script := "touch compose.yaml safe.yaml; printf DB_PASSWORD=secret >.env; " + string(command[1])
			if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			in, err := new(Flags).read(&cobra.Command{})
			if err != nil {
				t.Fatal(err)
			}
			got := []string{in.options.Env["DB_PASSWORD"]}
			for _, source := range in.sources {
				got = append(got, source.Name)
			}
			if diff := cmp.Diff([]string{"secret", "compose.yaml", "safe.yaml"}, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
