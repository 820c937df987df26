package change

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// twoSpecs returns the task specs that both commands make of one compose file.
func twoSpecs() (ofOrch, ofDocker api.TaskSpec) {
	pin, label := api.ImagePin{ID: "sha256:1", Digest: "sha256:a"}, map[string]string{stackLabel: "shop"}
	return api.TaskSpec{
			Image: "docker.io/library/web", Pin: pin, CapAdd: []string{"sys_time", "NET_ADMIN"},
			Mounts: []api.Mount{{Source: "shop_b", Target: "/b"}, {Source: "shop_a", Target: "/a"}},
			Files:  []api.FileRef{{ID: "2", Target: "/site", TaskUser: true, TaskGroup: true}, {ID: "1", Target: "/run/secrets/key", UID: 5, TaskGroup: true}},
		}, api.TaskSpec{
			Image: "web:latest@sha256:a", Pin: pin, CapAdd: []string{"CAP_NET_ADMIN", "CAP_SYS_TIME"}, Labels: label,
			Mounts: []api.Mount{{Source: "shop_a", Target: "/a", Labels: label}, {Source: "shop_b", Target: "/b", Labels: label}},
			Files:  []api.FileRef{{ID: "1", Target: "/run/secrets/key", UID: 5, Root: true}, {ID: "2", Target: "/site", Root: true}},
		}
}

func TestKeepTasks(t *testing.T) {
	for name, edit := range map[string]func(*api.TaskSpec){
		"unchanged":  func(*api.TaskSpec) {},
		"image":      func(s *api.TaskSpec) { s.Pin.ID = "sha256:2" },
		"tag":        func(s *api.TaskSpec) { s.Image = "web:2" },
		"secret":     func(s *api.TaskSpec) { s.Files[0].ID = "3" },
		"owner":      func(s *api.TaskSpec) { s.Files[0].UID = 7 },
		"capability": func(s *api.TaskSpec) { s.CapAdd = s.CapAdd[:1] },
		"restart":    func(s *api.TaskSpec) { s.Forced++ },
	} {
		for _, first := range []string{"orch", "docker"} {
			old, next := twoSpecs()
			if first == "docker" {
				old, next = next, old
			}
			edit(&next)
			if got := KeepTasks(old, next); got.Same(old) != (name == "unchanged") || got.Same(next) == (name == "unchanged") {
				t.Errorf("%s, after %s: %+v", name, first, got)
			}
		}
	}
	old, _ := twoSpecs()
	next, _ := twoSpecs()
	if next.Files[0].TaskUser, next.Files[0].Root = false, true; KeepTasks(old, next).Same(old) {
		t.Error("the same command cannot give a file to root")
	}
}

func TestHasImage(t *testing.T) {
	_, spec := twoSpecs()
	for image, want := range map[string]bool{"web": true, "web:latest": true, spec.Image: true, "web:2": false, "web@sha256:b": false} {
		if HasImage(&spec, image) != want {
			t.Errorf("%s: want %v", image, want)
		}
	}
	if spec.Labels = nil; HasImage(&spec, "web") {
		t.Error("a digest that was removed from a file of orch stays")
	}
}
