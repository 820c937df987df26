package dockerspec

import (
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
)

func load(t *testing.T, dir, text string) (*compose.Project, error) {
	return compose.Load(t.Context(), "shop", []compose.Source{{Name: "compose.yaml", Content: []byte(text)}}, compose.Options{WorkingDir: dir})
}

// readBack returns a spec as a client has it.
func readBack(t *testing.T, spec swarm.ServiceSpec) *swarm.ServiceSpec {
	text, err := json.Marshal(spec)
	out := new(swarm.ServiceSpec)
	if err != nil || json.Unmarshal(text, out) != nil {
		t.Fatal("the spec does not survive JSON:", err)
	}
	return out
}

// Whatever a compose file says, a client that scales a service, labels it and reorders its lists changes nothing else.
func TestUpdateKeepsTheRest(t *testing.T) {
	root, _ := filepath.Abs("../../..")
	services := 0
	for _, dir := range []string{"examples", "pkg/compose/testdata", "tests/e2e/testdata"} {
		filepath.WalkDir(filepath.Join(root, dir), func(name string, _ fs.DirEntry, _ error) error {
			if ext := filepath.Ext(name); ext != ".yaml" && ext != ".yml" {
				return nil
			}
			text, _ := os.ReadFile(name)
			if project, err := load(t, filepath.Dir(name), string(text)); err == nil {
				for _, spec := range project.Services {
					checkKeepsTheRest(t, name, spec)
					services++
				}
			}
			return nil
		})
	}
	if services < 100 {
		t.Errorf("only %d services were tried", services)
	}
}

func checkKeepsTheRest(t *testing.T, file string, current api.ServiceSpec) {
	current.Task.Pin = api.ImagePin{ID: "sha256:1", Digest: "sha256:2"}
	shown := View(&current, "shop")
	next, want := readBack(t, shown), current
	next.Labels["new"], want.Labels = "label", map[string]string{"new": "label"}
	maps.Copy(want.Labels, current.Labels)
	if mode := next.Mode.Replicated; mode != nil {
		*mode.Replicas, want.Replicas = 0, 0
	}
	c := next.TaskTemplate.ContainerSpec
	slices.Reverse(c.Env)
	slices.Reverse(c.Mounts)
	slices.Reverse(c.Secrets)
	slices.Reverse(c.Ulimits)
	slices.Reverse(next.TaskTemplate.Networks)
	slices.Reverse(next.EndpointSpec.Ports)
	got, err := Update(&current, &shown, next)
	if err != nil {
		t.Errorf("%s: %v", file, err)
	}
	expect(t, file, got, want)
	expect(t, file+" comes back", readBack(t, Show(next, &got, "shop")), readBack(t, *next))
	if (&api.SetServiceRequest{Spec: got}).Validate() != nil && (&api.SetServiceRequest{Spec: current}).Validate() == nil {
		t.Errorf("%s: the update of %s is invalid", file, got.Name)
	}
}

const deployed = `
services:
  web:
    image: web:1
    ports: ["127.0.0.1:8080:80"]
    devices: [/dev/fuse]
    security_opt: [apparmor=own, no-new-privileges]
    tmpfs: ["/tmp:exec,uid=5"]
    volumes: [/var/run/docker.sock:/var/run/docker.sock]
    x-orch: {http: {host: shop.example.com, allow: 192.0.2.0/24}}
`

func TestUpdate(t *testing.T) {
	project, err := load(t, "/", deployed)
	if err != nil {
		t.Fatal(err)
	}
	current := project.Services[0]
	current.Task.Pin.ID, current.NetworkAliases = "sha256:1", nil
	shown := View(&current, "shop")
	for name, tt := range map[string]struct {
		send func(*swarm.ServiceSpec)
		want func(*api.ServiceSpec)
	}{
		"image": {func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "web:2" },
			func(s *api.ServiceSpec) { s.Task.Image, s.Task.Pin = "web:2", api.ImagePin{} }},
		"force": {func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate = 1 << 63 }, func(s *api.ServiceSpec) { s.Task.Forced = 1 }},
		"port": {func(s *swarm.ServiceSpec) {
			s.EndpointSpec.Ports = append(s.EndpointSpec.Ports, swarm.PortConfig{TargetPort: 53, PublishedPort: 9000})
		},
			func(s *api.ServiceSpec) {
				s.Ports = append(s.Ports, api.Port{Published: 9000, Target: 53, Protocol: api.TCP})
			}},
		"size of a tmpfs, and no socket": {func(s *swarm.ServiceSpec) {
			c := s.TaskTemplate.ContainerSpec
			c.Mounts[0].TmpfsOptions.SizeBytes, c.Mounts = 5, c.Mounts[:1]
		}, func(s *api.ServiceSpec) { s.Task.Mounts = s.Task.Mounts[1:]; s.Task.Mounts[0].SizeBytes = 5 }},
		"privileges": {func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Privileges = nil },
			func(s *api.ServiceSpec) { s.Task.Container.SecurityOpt = []string{"apparmor=own"} }},
		"stack deploy": {func(s *swarm.ServiceSpec) { s.Labels[imageLabel] = "web:1" },
			func(s *api.ServiceSpec) {
				s.Labels, s.Task.ClusterSocket = map[string]string{imageLabel: "web:1"}, true
			}},
		"stack deploy with the engine's socket": {func(s *swarm.ServiceSpec) { s.Labels[imageLabel], s.Labels[socketLabel] = "web:1", engineSocket },
			func(s *api.ServiceSpec) { s.Labels = map[string]string{imageLabel: "web:1", socketLabel: engineSocket} }},
		"host names": {func(s *swarm.ServiceSpec) { s.Labels["orch.http"] = "shop.example.com:81, www.example.com/a" },
			func(s *api.ServiceSpec) {
				s.Labels, s.HTTP[0].Port = map[string]string{"orch.http": "shop.example.com:81, www.example.com/a"}, 81
				s.HTTP = append(s.HTTP, api.HTTPRoute{Host: "www.example.com", Path: "/a", Port: 80})
			}},
	} {
		var want api.ServiceSpec
		text, _ := json.Marshal(current)
		json.Unmarshal(text, &want)
		next := readBack(t, shown)
		tt.send(next)
		tt.want(&want)
		got, err := Update(&current, &shown, next)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		expect(t, name, got, want)
	}
	_, err = Update(&current, &shown, parse(t, `{'Name': 'other', 'Mode': {'Global': {}}, 'TaskTemplate': {'ContainerSpec': {'Image': 'web'}}}`))
	expect(t, "refusal", strings.Split(err.Error(), "\n"), []string{
		"service shop_web: Name: renaming services is not supported",
		"service shop_web: Mode: service mode change is not allowed: remove the service, and create it again",
	})
}

func TestLabelInComposeFile(t *testing.T) {
	project, err := load(t, "/", `services: {web: {image: web, expose: [81], deploy: {labels: {orch.http: "a.example.com,b.example.com:82"}}}}`)
	if err != nil {
		t.Fatal(err)
	}
	current := project.Services[0]
	expect(t, "routes", current.HTTP, []api.HTTPRoute{{Host: "a.example.com", Port: 81}, {Host: "b.example.com", Port: 82}})
	shown := View(&current, "shop")
	next := readBack(t, shown)
	delete(next.Labels, "orch.http")
	got, err := Update(&current, &shown, next)
	if err != nil || got.HTTP != nil {
		t.Errorf("without the label: routes %v, error %v", got.HTTP, err)
	}
}

func TestShow(t *testing.T) {
	sent := Normal(*parse(t, full))
	current, _ := Service(&sent)
	current.Replicas, current.Task.Forced, current.Task.Pin.Digest, current.Task.User, current.Restart.Delay = 3, 1, "sha256:1", "www", time.Second
	want := readBack(t, sent)
	want.Mode.Replicated.Replicas, want.TaskTemplate.ContainerSpec.User = new(uint64(3)), "www"
	want.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: "any", Delay: new(time.Second), MaxAttempts: new(uint64)}
	expect(t, "changed by orch", readBack(t, Show(&sent, &current, "shop")), want)
	expect(t, "the sent spec", sent, Normal(*parse(t, full)))
}

func TestUpdateGivesAFileAnOwner(t *testing.T) {
	current := compose.DefaultSpec()
	current.Name, current.Task.Image = "web", "web:1"
	current.Task.Files = []api.FileRef{{Class: api.ClassSecret, ID: "1", Name: "key", Target: "/key", TaskUser: true, TaskGroup: true}}
	shown := View(&current, "")
	next := readBack(t, shown)
	next.TaskTemplate.ContainerSpec.Secrets[0].File.UID = "5"
	got, err := Update(&current, &shown, next)
	if want := []api.FileRef{{Class: api.ClassSecret, ID: "1", Name: "key", Target: "/key", UID: 5, TaskGroup: true}}; err != nil || !slices.Equal(got.Task.Files, want) {
		t.Errorf("got %+v, %v; want %+v", got.Task.Files, err, want)
	}
}

// Docker's types cannot show a secret that is a variable, and no update through them loses it.
func TestUpdateKeepsSecretVariables(t *testing.T) {
	variable := api.FileRef{Class: api.ClassSecret, ID: "1", Name: "key", Variable: "KEY"}
	current := compose.DefaultSpec()
	current.Name, current.Task.Image = "web", "web:1"
	current.Task.Files = []api.FileRef{variable, {Class: api.ClassSecret, ID: "1", Name: "key", Target: "/key"}}
	shown := View(&current, "")
	expect(t, "the number of shown secrets", len(shown.TaskTemplate.ContainerSpec.Secrets), 1)
	next := readBack(t, shown)
	next.TaskTemplate.ContainerSpec.Image = "web:2"
	got, err := Update(&current, &shown, next)
	if err != nil || !slices.Equal(got.Task.Files, current.Task.Files) {
		t.Errorf("with a new image: %+v, %v", got.Task.Files, err)
	}
	next.TaskTemplate.ContainerSpec.Secrets = nil
	got, err = Update(&current, &shown, next)
	if err != nil || !slices.Equal(got.Task.Files, []api.FileRef{variable}) {
		t.Errorf("without the file: %+v, %v", got.Task.Files, err)
	}
}
