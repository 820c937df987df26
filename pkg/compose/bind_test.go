package compose

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func writeAll(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// From a laptop, a path with content gets a warning. No node puts an empty directory in place of its content.
func TestBindsFromALaptop(t *testing.T) {
	base := t.TempDir()
	dir := filepath.Join(base, "shop")
	writeAll(t, dir, map[string]string{"html/index": "hello", "logs/old/.gitkeep": ""})
	file := []Source{{"compose.yaml", []byte(`services:
  web:
    image: web
    volumes:
      - ./html:/a
      - ../data:/b
      - $PWD/logs:/c
      - /srv/shop/:/d:ro
      - {type: bind, source: /srv/more, target: /e, bind: {create_host_path: false}}
`)}}
	type result struct{ Warned, Created []string }
	for remote, want := range map[bool]result{
		false: {Created: []string{dir + "/html", base + "/data", dir + "/logs", "/srv/shop/"}},
		true: {
			Warned:  []string{"services.web.volumes[0]"},
			Created: []string{base + "/data", dir + "/logs", "/srv/shop/"},
		},
	} {
		project, err := Load(t.Context(), "shop", file, Options{WorkingDir: dir, Env: map[string]string{"PWD": dir}, Remote: remote})
		if err != nil {
			t.Fatal(err)
		}
		got := result{Created: project.CreatePaths}
		for _, w := range project.Warnings {
			got.Warned = append(got.Warned, w.Path)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("remote %v (-want +got):\n%s", remote, diff)
		}
	}
}

func TestRelativePathKeepsItsDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "build-17")
	writeAll(t, dir, map[string]string{"html/index": "new", "seed/a": "from git"})
	const before = `services:
  db: {image: db, volumes: ["./data:/data", "../shared:/shared", "./html:/html:ro", "./seed:/seed", "./old:/renamed", "./moved:/moved"]}
  worker: {image: worker, volumes: ["./jobs:/jobs"]}`
	const after = `services:
  db: {image: db, volumes: ["./data:/data", "../shared:/shared", "./html:/html:ro", "./seed:/seed", "./new:/renamed", "/mnt/moved:/moved"]}
  backup: {image: backup, volumes: ["./data:/from:ro", "./jobs:/jobs"]}`
	first, err := Load(t.Context(), "shop", []Source{{"compose.yaml", []byte(before)}}, Options{WorkingDir: "/home/ann/shop"})
	if err != nil {
		t.Fatal(err)
	}
	deployed := func() (all []api.Service, _ error) {
		for _, spec := range first.Services {
			all = append(all, api.Service{Stack: "shop", Spec: spec})
		}
		return all, nil
	}
	for remote, html := range map[bool]string{true: "/home/ann/shop/html", false: dir + "/html"} {
		project, err := Load(t.Context(), "shop", []Source{{"compose.yaml", []byte(after)}}, Options{WorkingDir: dir, Deployed: deployed, Remote: remote})
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for _, spec := range project.Services {
			for _, m := range spec.Task.Mounts {
				got[m.Target] = m.Source
			}
		}
		want := map[string]string{
			"/data": "/home/ann/shop/data", "/from": "/home/ann/shop/data", "/jobs": "/home/ann/shop/jobs", "/shared": "/home/ann/shared",
			"/seed": "/home/ann/shop/seed", "/renamed": "/home/ann/shop/new", "/moved": "/mnt/moved", "/html": html,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("remote %v (-want +got):\n%s", remote, diff)
		}
	}
}

func TestBindOfAWindowsPath(t *testing.T) {
	_, err := Load(t.Context(), "shop", []Source{{"compose.yaml", []byte(`services: {web: {image: web, volumes: ['C:\site:/a']}}`)}}, Options{WorkingDir: t.TempDir()})
	want := `compose.yaml:1:40: services.web.volumes[0]: C:\site is a path of Windows, but a bind mount's path is the node's; ` + notCopied
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

// Line ends and byte order marks of Windows do not reach the tasks' variables. Secrets keep their bytes.
func TestTextOfWindows(t *testing.T) {
	dir := t.TempDir()
	writeAll(t, dir, map[string]string{
		"a.env": "\ufeffA=1\r\nB=\"2\"\r\n", "wide.env": "\xff\xfeC\x00=\x00\xe4\x00\r\x00\n\x00", "key": "\ufeffkey\r\n",
	})
	file := "\ufeffservices:\r\n  web:\r\n    image: web\r\n    env_file: [a.env, wide.env]\r\n    secrets: [key]\r\n" +
		"    environment:\r\n      D: |\r\n        x\r\n        y\r\nsecrets:\r\n  key: {file: key}\r\n"
	project, err := Load(t.Context(), "shop", []Source{{"compose.yaml", []byte(file)}}, Options{WorkingDir: dir})
	if err != nil {
		t.Fatal(err)
	}
	got := append(project.Services[0].Task.Env, string(project.Files[0].Data))
	if diff := cmp.Diff([]string{"A=1", "B=2", "C=ä", "D=x\ny\n", "\ufeffkey\r\n"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
