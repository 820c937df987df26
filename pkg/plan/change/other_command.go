package change

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// `orch deploy` and `docker stack deploy` make different task specs of the same compose file. A service keeps the spec
// that it has until the file changes. TaskSpec.Same cannot ignore the differences: managers of all versions must agree on it.

// ofDocker reports whether `docker stack deploy` has written a task spec.
func ofDocker(t *api.TaskSpec) bool { return t.Labels[stackLabel] != "" }

// OwnLabels returns labels without those that `docker stack deploy` adds. It returns nil if none are left.
func OwnLabels(labels map[string]string) map[string]string {
	return changedLabels(labels, nil, []string{stackLabel, "com.docker.stack.image"})
}

// HowToJoin returns the command that makes a service part of a stack.
func HowToJoin(stack, service string) string {
	return "`docker service update --label-add " + stackLabel + "=" + shell.Word(stack) + " " + shell.Word(service) + "`"
}

// KeepTasks returns next, or old if the other command has made old of the same file. The result has next's credentials.
func KeepTasks(old, next api.TaskSpec) api.TaskSpec {
	if ofDocker(&old) == ofDocker(&next) {
		return next
	}
	was, is := neutral(old), neutral(next)
	if old.Pin != (api.ImagePin{}) { // the pins decide
		was.Image, is.Image = shortImage(old.Image), shortImage(next.Image)
	}
	if old.RegistryAuth = next.RegistryAuth; was.Same(is) {
		return old
	}
	return next
}

// HasImage reports whether a task spec has the image that a compose file names. The docker command adds a tag and a digest.
func HasImage(t *api.TaskSpec, image string) bool {
	return t.Image == image || ofDocker(t) && !strings.Contains(image, "@") && shortImage(t.Image) == shortImage(image)
}

// shortImage returns an image's name without its digest, and without the parts that are implied.
func shortImage(image string) string {
	name, _, _ := strings.Cut(image, "@")
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/"), "library/"), ":latest")
}

// neutral returns a copy of a task spec without the traces of the command that has written it.
func neutral(t api.TaskSpec) api.TaskSpec {
	t.Labels = changedLabels(t.Labels, nil, []string{stackLabel})
	t.Mounts = sortedBy(t.Mounts, func(m api.Mount) string { return m.Target })
	for i, m := range t.Mounts {
		t.Mounts[i].Labels = changedLabels(m.Labels, nil, []string{stackLabel})
	}
	t.Files = sortedBy(t.Files, api.FileRef.Place)
	for i := range t.Files { // the docker command sends 0 for an owner that the file leaves out
		t.Files[i].TaskUser, t.Files[i].TaskGroup, t.Files[i].Root = false, false, false
	}
	t.CapAdd, t.CapDrop = capabilities(t.CapAdd), capabilities(t.CapDrop)
	options := t.Options()
	options.ExtraHosts = sortedBy(options.ExtraHosts, func(h api.HostEntry) string { return h.Name })
	t.Container = &options
	return t
}

func capabilities(names []string) []string {
	return slices.Sorted(strings.FieldsSeq(strings.ReplaceAll(strings.ToUpper(strings.Join(names, " ")), "CAP_", "")))
}

func sortedBy[T any](list []T, key func(T) string) []T {
	return slices.SortedStableFunc(slices.Values(list), func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}
