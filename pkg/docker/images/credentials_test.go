package images

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockertest"
)

func TestCredentials(t *testing.T) {
	dir := dockertest.Tree(t, map[string]string{"config.json": `{"auths": {
		"registry.example.com": {"auth": "dXNlcjpwYXNzOndvcmQ="}, "https://index.docker.io/v1/": {"auth": "aHViOmh1YnB3"}}}`})
	t.Setenv("DOCKER_CONFIG", dir)
	for image, want := range map[string]*api.RegistryAuth{
		"registry.example.com/team/web:2": {Username: "user", Password: "pass:word"},
		"redis:7":                         {Username: "hub", Password: "hubpw"},
		"other.example.com/web":           nil,
	} {
		got, err := Credentials(image)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got):\n%s", image, err, diff)
		}
	}
}

func TestLoginsThatDockerFinds(t *testing.T) {
	const login = `{"auth": "Y2k6c2VjcmV0"}` // ci:secret
	for name, place := range map[string]struct{ file, variable string }{
		"a key with a scheme": {file: `{"auths": {"https://registry.example.com/v2/": ` + login + `}}`},
		"the variable":        {file: `{}`, variable: `{"auths": {"registry.example.com": ` + login + `}}`},
		"a helper":            {file: `{"credHelpers": {"registry.example.com": "test"}}`},
		"a missing helper":    {file: `{"credsStore": "desktop", "auths": {"registry.example.com": ` + login + `}}`},
	} {
		t.Run(name, func(t *testing.T) {
			dir := dockertest.Tree(t, map[string]string{"config.json": place.file, "docker-credential-test": "#!/bin/sh\necho '{\"Username\": \"ci\", \"Secret\": \"secret\"}'\n"})
			if err := os.Chmod(filepath.Join(dir, "docker-credential-test"), 0o700); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", dir)
			t.Setenv("DOCKER_CONFIG", dir)
			t.Setenv("DOCKER_AUTH_CONFIG", place.variable)
			private, public := &api.TaskSpec{Image: "registry.example.com/shop:1"}, &api.TaskSpec{Image: "redis"}
			warnings, err := AddLogins(private, public)
			if diff := cmp.Diff(&api.RegistryAuth{Username: "ci", Password: "secret"}, private.RegistryAuth); diff != "" || err != nil || len(warnings) > 0 {
				t.Errorf("%v, %q (-want +got):\n%s", err, warnings, diff)
			}
			if warnings, _ := AddLogins(public); public.RegistryAuth != nil || !strings.Contains(strings.Join(warnings, ""), "no login for docker.io") {
				t.Errorf("without a login, it warns %q", warnings)
			}
		})
	}
}

// Errors in Docker's configuration or in a credential helper never show passwords.
func TestCredentialsStaySecret(t *testing.T) {
	dir := dockertest.Tree(t, map[string]string{"docker-credential-broken": "#!/bin/sh\necho hunter2; exit 1\n"})
	if err := os.Chmod(filepath.Join(dir, "docker-credential-broken"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for _, config := range []string{
		`{"auths": {"registry.example.com": {"password": "hunter2}}}`,
		`{"auths": ["hunter2"]}`,
		`{"auths": {"registry.example.com": {"auth": "hunter2"}}}`,
		`{"credsStore": "broken"}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Credentials("registry.example.com/web"); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", config, err)
		}
	}
}
