package stackcmd

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// orch stack config needs no daemon, and does not print the content of secrets.
func TestStackConfig(t *testing.T) {
	t.Setenv("TAG", "7")
	t.Setenv("PASSWORD", "geheim")
	cmd := orch.Root()
	var out, warnings bytes.Buffer
	cmd.SetIn(strings.NewReader(`
name: other
services:
  web: {image: "blog:${TAG}", secrets: [password], sysctls: {net.core.somaxconn: 1024}}
secrets:
  password: {environment: PASSWORD}
`))
	cmd.SetOut(&out)
	cmd.SetErr(&warnings)
	cmd.SetArgs([]string{"stack", "config", "-c", "-", "blog"})
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	var got api.DeployRequest
	if err := json.Unmarshal(out.Bytes(), &got); err != nil {
		t.Fatalf("%v: %s", err, out.String())
	}
	if len(got.Services) != 1 {
		t.Fatalf("services: %s", out.String())
	}
	task := got.Services[0].Task
	want := []any{"blog", "blog_web", "blog:7", map[string]string{"net.core.somaxconn": "1024"}, "blog_password", 0}
	if diff := cmp.Diff(want, []any{got.Stack, got.Services[0].Name, task.Image, task.Container.Sysctls, got.Files[0].Name, len(got.Files[0].Data)}); diff != "" {
		t.Errorf("config (-want +got):\n%s", diff)
	}
	if !strings.Contains(warnings.String(), "the command line names the stack") {
		t.Errorf("warnings: %q", warnings.String())
	}
}

// Without -c, the compose files, the name and the variables come from the directory.
func TestStackFilesOfTheDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	config := func(args ...string) (api.DeployRequest, error) {
		cmd := orch.Root()
		var out bytes.Buffer
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append([]string{"stack", "config"}, args...))
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			return api.DeployRequest{}, err
		}
		var got api.DeployRequest
		return got, json.Unmarshal(out.Bytes(), &got)
	}
	if _, err := config(); err == nil || !strings.Contains(err.Error(), "there is no compose.yaml, ") {
		t.Errorf("in an empty directory: %v", err)
	}
	for name, content := range map[string]string{
		"docker-compose.yml":          "name: shop\nservices: {web: {image: \"web:${TAG}\"}, debug: {image: i, profiles: [tools]}}\n",
		"docker-compose.override.yml": "services: {web: {hostname: here}}\n",
		".env":                        "TAG=3\n",
		"last.yml":                    "services: {web: {image: \"web:5\"}}\n",
		"other.env":                   "TAG=4\n",
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := config()
	if err != nil {
		t.Fatal(err)
	}
	if web := got.Services[0]; got.Stack != "shop" || len(got.Services) != 1 || web.Task.Image != "web:3" || web.Task.Hostname != "here" {
		t.Errorf("got %+v", got)
	}
	got, err = config("--env-file", "other.env", "--profile", "tools", "mine")
	if err != nil {
		t.Fatal(err)
	}
	if got.Stack != "mine" || len(got.Services) != 2 || got.Services[1].Task.Image != "web:4" {
		t.Errorf("got %+v", got)
	}
	got, err = config("-f", "docker-compose.yml", "-c", "docker-compose.override.yml", "--file", "last.yml")
	if err != nil {
		t.Fatal(err)
	}
	if web := got.Services[0].Task; web.Image != "web:5" || web.Hostname != "here" {
		t.Errorf("with -f: %+v", web)
	}
	if err := os.WriteFile(".env", []byte("TAG=3\nCOMPOSE_FILE=docker-compose.yml\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err = config(); err != nil || got.Services[0].Task.Hostname != "" || got.Services[0].Task.Image != "web:3" {
		t.Errorf("with COMPOSE_FILE in .env: %+v, %v", got, err)
	}
	t.Setenv("COMPOSE_FILE", "docker-compose.yml")
	if got, err = config(); err != nil || got.Services[0].Task.Hostname != "" {
		t.Errorf("with COMPOSE_FILE: %+v, %v", got, err)
	}
}

// A refused file is no reason to keep quiet about the other variables that are missing.
func TestUnsetVariablesOfRefusedFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	cmd := orch.Root()
	var warnings bytes.Buffer
	cmd.SetIn(strings.NewReader("services: {web: {image: i, hostname: \"${HOST}\", volumes: [\"${DATA}:/data\"]}}\n"))
	cmd.SetOut(io.Discard)
	cmd.SetErr(&warnings)
	cmd.SetArgs([]string{"stack", "config", "-c", "-", "blog"})
	err := cmd.ExecuteContext(t.Context())
	if err == nil || !strings.Contains(err.Error(), "the variable DATA is not set") {
		t.Errorf("error %v", err)
	}
	if got := warnings.String(); !strings.Contains(got, "the variable HOST is not set") || strings.Contains(got, "DATA") {
		t.Errorf("warnings: %s", got)
	}
}

// docker compose's settings for files of variables apply, too.
func TestEnvFilesOfCompose(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{".env": "TAG=1\n", "a.env": "TAG=2\n", "b.env": "TAG=3\n"} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for setting, want := range map[string]string{"": "i:1", "COMPOSE_ENV_FILES=a.env,b.env": "i:3", "COMPOSE_DISABLE_ENV_FILE=true": "i:0", "COMPOSE_DISABLE_ENV_FILE=0": "i:1"} {
		t.Run(setting, func(t *testing.T) {
			if name, value, ok := strings.Cut(setting, "="); ok {
				t.Setenv(name, value)
			}
			cmd := orch.Root()
			var out bytes.Buffer
			cmd.SetIn(strings.NewReader("services: {web: {image: \"i:${TAG:-0}\"}}\n"))
			cmd.SetOut(&out)
			cmd.SetArgs([]string{"stack", "config", "-c", "-", "blog"})
			if err := cmd.ExecuteContext(t.Context()); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(out.String(), `"`+want+`"`) {
				t.Errorf("want %s: %s", want, out.String())
			}
		})
	}
}

// The output of orch stack config is no compose file. A deploy says that once, and says what to give instead.
func TestDeployOfStackConfig(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("compose.yaml", []byte("services: {web: {image: i}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	config, _, _ := orch.Run(t, t.Context(), "stack", "config", "blog")
	if err := os.WriteFile("config.json", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	_, stderr, status := orch.Run(t, t.Context(), "--host", "unix://"+t.TempDir()+"/none", "deploy", "-c", "config.json", "blog")
	const want = "orch: nothing was deployed:\nconfig.json:1:1: this is the output of `orch stack config`, not a compose file; " +
		"name the compose files themselves with -c: orch merges them, and replaces their variables\n"
	if diff := cmp.Diff(want, stderr); diff != "" || status != 1 {
		t.Errorf("status %d (-want +got):\n%s", status, diff)
	}
}
