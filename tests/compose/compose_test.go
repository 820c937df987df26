package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
)

// repositoryFiles are the files of a repository, as those of users: with an example of .env, and
// without the user's own files.
var repositoryFiles = map[string]string{
	"app/compose.yaml": "services: {web: {image: \"web:${TAG:?choose one}\", env_file: own.env, ports: [\"${PORT}:80\"]}}\n" +
		"secrets: {password: {file: ../secret/password}}\n",
	"app/.env.example":     "PORT=8080\n",
	"clock/compose.yml":    "services: {web: {image: web, restart: sometimes}}\n",
	"db/compose.yaml":      "services: {db: {image: redis, ports: [\"6379:6379\"]}}\n",
	"part/compose.yaml":    "services: {web: {ports: [80]}}\n",
	"tests/compose.yaml":   "services: {web: {image: web}}\n",
	"template/compose.yml": "services:\n  {{if .Web}}\n  web: {image: web}\n",
	"copy/compose.yaml":    "services: {web: {image: web, restart: sometimes}}\n",
	"values.yaml":          "image: web\n",
}

// snapshots makes a directory with one repository, owner/apps.
func snapshots(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	at := filepath.Join(dir, "owner+apps")
	for name, content := range repositoryFiles {
		if err := os.MkdirAll(filepath.Join(at, filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(at, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	git := need.Program(t, "git")
	for _, args := range [][]string{
		{"init", "-q"}, {"add", "-A"},
		{"-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-q", "-m", "files"},
	} {
		cmd := exec.CommandContext(t.Context(), git, args...)
		cmd.Dir = at
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("git %s: %v\n%s", args[0], err, out)
		}
	}
	return dir
}

func TestRun(t *testing.T) {
	list := filepath.Join(t.TempDir(), "files.txt")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(list, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	read := func() string {
		t.Helper()
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	opt := options{snapshots: snapshots(t), list: list}
	try := func(opt options) (string, error) {
		var out bytes.Buffer
		err := run(t.Context(), opt, &out)
		return out.String(), err
	}

	write("# head\n\nowner/apps none\n")
	choosing := opt
	choosing.choose = true
	if _, err := try(choosing); err != nil {
		t.Fatal(err)
	}
	updating := opt
	updating.update = true
	if _, err := try(updating); err != nil {
		t.Fatal(err)
	}
	_, lines, _ := strings.Cut(read(), "owner/apps ")
	_, files, _ := strings.Cut(lines, "\n") // after the commit
	const want = "\tparsed\tapp/compose.yaml\n\tservices.*.restart\tcopy/compose.yaml\n\tparsed\tdb/compose.yaml\tpublic:db@public\n"
	if diff := cmp.Diff(want, files); diff != "" {
		t.Errorf("the list (-want +got):\n%s", diff)
	}

	out, err := try(opt)
	const report = `   1 refused: services.*.restart
       owner/apps/copy/compose.yaml
2 of 3 files parsed (66.7 %); docker compose refuses 0 of the others too
   1 questions: public@public
1 files get a question at their first deploy; the planner refuses 0
2 of 2 parsed files get no warning, apart from unset variables (100.0 %)
2 of the 2 files that plan on one node plan unchanged on three (100.0 %)
`
	if diff := cmp.Diff(report, out); diff != "" || err != nil {
		t.Errorf("%v, report (-want +got):\n%s", err, diff)
	}

	write(strings.Replace(read(), "\tpublic:db@public", "", 1))
	if _, err = try(opt); err == nil || !strings.Contains(err.Error(), "db/compose.yaml: public:db@public") {
		t.Errorf("a file gets a new question: %v", err)
	}

	write(strings.Replace(read(), "services.*.restart", parsed, 1))
	if _, err = try(opt); err == nil || !strings.Contains(err.Error(), "1 files were parsed before") {
		t.Errorf("a file that was parsed is refused: %v", err)
	}
}

func TestOfExample(t *testing.T) {
	for name, want := range map[string]string{
		".env.example": ".env", "env.sample": ".env", "example.env": ".env", ".env-dist": ".env", "db.env.example": "db.env",
		"password.txt.template": "password.txt", ".env": "", "compose.yaml": "", "example.yaml": "", "env": "",
	} {
		if got := ofExample(name); got != want {
			t.Errorf("ofExample(%q) = %q, want %q", name, got, want)
		}
	}
}
