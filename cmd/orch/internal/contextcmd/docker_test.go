package contextcmd

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/tests/need"
)

// withoutContexts hides the contexts that the user has in orch and in docker.
func withoutContexts(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv(cli.HostVariable, "")
	t.Setenv(cli.ContextVariable, "")
}

func TestDockerContext(t *testing.T) {
	withoutContexts(t)
	store, _ := contexts.Home()
	for name, ssh := range map[string]map[string]string{
		"direct": nil, "jump": {"me@jump": "me@jump"}, "work": {"192.0.2.1": "me@worker", "192.0.2.2": "me@b"},
		"port": {"192.0.2.2": "ssh://me@b:2222"}, "six": {"192.0.2.2": "me@2001:db8::2"},
	} {
		access, err := contexts.ReadAccess(clitest.UserFile(t, "vera"))
		if err != nil {
			t.Fatal(err)
		}
		access.Managers, access.SSH = []string{"192.0.2.2:2377"}, ssh
		if err := store.Save(name, access); err != nil {
			t.Fatal(err)
		}
	}
	for args, want := range map[string]string{
		"":                           "docker context create orch --docker host=unix:///run/orch/docker.sock\n",
		"-H unix:///srv/o/orch.sock": "docker context create orch --docker host=unix:///srv/o/docker.sock\n",
		"work":                       "docker context create orch-work --docker host=ssh://me@b/run/orch/docker.sock\n",
		"--context port":             "docker context create orch-port --docker host=ssh://me@b:2222/run/orch/docker.sock\n",
		"six":                        "docker context create orch-six --docker 'host=ssh://me@[2001:db8::2]/run/orch/docker.sock'\n",
		"direct":                     "`orch context update direct --ssh USER@MANAGER`",
		"jump":                       "`orch context update jump --ssh USER@MANAGER`",
		"play":                       `no context "play"`,
	} {
		if got, err := orch.Output(strings.Fields("context docker " + args)...); got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v, want %q", args, got, err, want)
		}
	}
}

func TestCreateDockerContext(t *testing.T) {
	need.Program(t, "docker")
	withoutContexts(t)
	for _, dir := range []string{"/srv/first", "/srv/second"} {
		if out, err := orch.Output("context", "docker", "--create", "-H", "unix://"+dir+"/orch.sock"); err != nil {
			t.Fatal(out, err)
		}
		host, err := exec.Command("docker", "context", "inspect", "orch", "--format", "{{.Endpoints.docker.Host}}").Output()
		if want := "unix://" + dir + "/docker.sock\n"; string(host) != want {
			t.Errorf("docker's context has %q, %v, want %q", host, err, want)
		}
	}
}
