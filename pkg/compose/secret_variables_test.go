package compose_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/compose"
)

const twoSecrets = "\nsecrets: {a: {environment: A}, b: {external: true}}\n"

// loadSecrets loads compose files from a directory that also has base.yaml and db.env. A is the content of the secret a.
func loadSecrets(t *testing.T, a string, files ...string) (*compose.Project, error) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"base.yaml": "services: {base: {image: i, secrets: [a, {source: a, x-orch: {env: X}}, {source: a, x-orch: {env: Y}}]}}",
		"db.env":    "X=1",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var sources []compose.Source
	for _, content := range files {
		sources = append(sources, compose.Source{Name: "compose.yaml", Content: []byte(content + twoSecrets)})
	}
	return compose.Load(t.Context(), "s", sources, compose.Options{WorkingDir: dir, Env: map[string]string{"A": a, "NAME": "Z"}})
}

func TestSecretVariables(t *testing.T) {
	const (
		aAsX, aAsY, bAsX = "{source: a, x-orch: {env: X}}", "{source: a, x-orch: {env: Y}}", "{source: b, x-orch: {env: X}}"
		all              = "s_a:/run/secrets/a s_a:$X s_a:$Y"
	)
	web := func(keys string) string { return "services: {web: {image: i, " + keys + "}}" }
	for name, test := range map[string]struct {
		files []string
		want  map[string]string
	}{
		"a file and two variables": {[]string{web("secrets: [a, " + aAsX + ", " + aAsY + "]")}, map[string]string{"web": all}},
		"interpolated":             {[]string{web("secrets: [{source: b, x-orch: {env: '${NAME}'}}]")}, map[string]string{"web": "b:$Z"}},
		"a later file": {
			[]string{web("secrets: [a, " + aAsX + "]"), web("secrets: [{source: a}, " + bAsX + ", " + aAsY + "]")},
			map[string]string{"web": "s_a:/run/secrets/a b:$X s_a:$Y"},
		},
		"!override": {[]string{web("secrets: [b]"), web("secrets: !override [a, " + aAsX + ", " + aAsY + "]")}, map[string]string{"web": all}},
		"included":  {[]string{"include: [base.yaml]"}, map[string]string{"base": all}},
		"extended":  {[]string{web("extends: {file: base.yaml, service: base}, secrets: [" + bAsX + "]")}, map[string]string{"web": "s_a:/run/secrets/a b:$X s_a:$Y"}},
		"a job":     {[]string{"jobs: {report: {image: i, triggers: {manual: true}, secrets: [a, " + aAsX + ", " + aAsY + "]}}"}, map[string]string{"report": all}},
		"steps": {
			[]string{web("secrets: [" + aAsX + "], pre_start: [{command: [one]}, {command: [two], secrets: [" + bAsX + "]}]")},
			map[string]string{"web": "s_a:$X", "web-pre-start-1": "s_a:$X", "web-pre-start-2": "b:$X"},
		},
	} {
		project, err := loadSecrets(t, "hunter22", test.files...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := map[string]string{}
		for _, spec := range project.Services {
			for _, ref := range spec.Task.Files {
				got[spec.Alias] = strings.TrimSpace(got[spec.Alias] + " " + ref.Name + ":" + ref.Place())
				if err := ref.Validate(spec.Name); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		if diff := cmp.Diff(test.want, got); diff != "" || len(project.Warnings) > 0 {
			t.Errorf("%s: %v (-want +got):\n%s", name, project.Warnings, diff)
		}
	}
}

func TestRefusedSecretVariables(t *testing.T) {
	const asX = "secrets: [{source: a, x-orch: {env: X}}]"
	for _, test := range []struct{ keys, content, want string }{
		{keys: asX + ", environment: {X: hunter}", want: "secrets[0].x-orch.env: the variable X is also set by environment or env_file"},
		{keys: asX + ", environment: [X]", want: "also set by"},
		{keys: asX + ", env_file: db.env", want: "also set by"},
		{keys: "secrets: [{source: a, x-orch: {env: X}}, {source: b, x-orch: {env: X}}]", want: "secrets[1]: the secret on line 1 has the same variable"},
		{keys: "secrets: [{source: a, x-orch: {env: X=hunter}}]", want: "x-orch.env: this is not the name of a variable"},
		{keys: "secrets: [{source: a, x-orch: {env: 1X}}]", want: "not the name of a variable"},
		{keys: "secrets: [{source: a, x-orch: {env: PGDATA}}]", want: "PGDATA cannot be a secret"},
		{keys: "secrets: [{source: a, x-orch: {env: ''}}]", want: "write x-orch: {env: NAME}"},
		{keys: "secrets: [{source: a, x-orch: {env: [X]}}]", want: "write x-orch: {env: NAME}"},
		{keys: "secrets: [{source: a, x-orch: X}]", want: "write x-orch: {env: NAME}"},
		{keys: "secrets: [{source: a, x-orch: {environment: X}}]", want: "x-orch.environment: unknown key"},
		{keys: "secrets: [{source: a, target: /run/secrets/a, x-orch: {env: X}}]", want: "secrets[0].target: the variable X has no target"},
		{keys: "secrets: [{source: a, mode: 0400, x-orch: {env: X}}]", want: "has no mode"},
		{keys: "secrets: [{source: a, uid: '0', x-orch: {env: X}}]", want: "has no uid"},
		{keys: "secrets: [{source: c, x-orch: {env: X}}]", want: `unknown secret "c"`},
		{keys: asX, content: "hunter\x00", want: "secrets.a: the secret s_a cannot be the variable X: it has a NUL byte"},
		{keys: asX, content: strings.Repeat("hunter", 30000), want: "Linux allows"},
	} {
		_, err := loadSecrets(t, test.content+"22", "services: {web: {image: i, "+test.keys+"}}")
		if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%s: got %v, want %q", test.keys, err, test.want)
		}
	}
}
