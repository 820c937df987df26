package volumes

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// The scheduler lets a task wait for the task that it takes over from. It cannot know that a new service
// takes over from one that stays: to it, the two share the volume on purpose.

// checkWriters refuses a service that starts to write to the volume of an orphan, if it seems to be the
// orphan under a new name. It warns if the other writer belongs to another stack, or seems to be another
// program. A client that deploys service by service names no orphans, so there the new service must not be a twin.
func checkWriters(p *change.Plan) error {
	added := p.ChangedIn(mounts)
	if len(added) == 0 {
		return nil
	}
	writers := make(map[string][]writer)
	for _, svc := range find.Services(p.After(), "") {
		for _, w := range writesOf(svc) {
			writers[w.mount.Source] = append(writers[w.mount.Source], w)
		}
	}
	shared := p.After().SharedVolumes()
	for _, svc := range added {
		for _, w := range writesOf(svc) {
			volume := w.mount.Source
			if wrote(p, w) || shared.Has(w.mount, volume) || database.AllowsMany(&svc.Spec, w.mount) {
				continue
			}
			for _, other := range writers[volume] {
				orphan, alike := p.IsOrphan(other.Service), w.resembles(other)
				switch {
				case !wrote(p, other):
				case p.IsPart() && w.isTwin(other):
					return api.Errorf(api.CodeConflict, "service %s would write to the volume %s together with %s, which runs the same program: that destroys a database. "+
						"If it replaces %[3]s, remove that service first (docker stack deploy --prune). If both may write, give the volume the label %s=many",
						svc.Spec.Name, volume, other.Spec.Name, api.WritersLabel)
				case orphan && alike:
					return api.Errorf(api.CodeConflict, "service %s would write to the volume %s together with %s, which this deploy does not define any more: "+
						"that destroys a database. Remove the old service with --prune. If both may write, give the volume x-orch: {writers: many}", svc.Spec.Name, volume, other.Spec.Name)
				case alike && (other.Stack != svc.Stack || svc.Stack == ""):
					p.Lapse(secondWriter(svc, other.Service, volume))
				case orphan: // another program at another path, as for a backup
					p.Warn("service %s writes to the volume %s together with %s, which destroys a database. If both may write, give the volume x-orch: {writers: many}",
						svc.Spec.Name, volume, other.Spec.Name)
				}
			}
		}
	}
	return nil
}

// secondWriter returns the lapse of a service that begins to write to the volume of another one.
func secondWriter(svc, first *api.Service, volume string) change.Lapse {
	cause := fmt.Sprintf("service %s begins to write to it together with %s", svc.Spec.Name, first.Spec.Name)
	return change.Lapse{
		Loss: change.LossWriters, Kind: api.KindVolume, Name: volume, Stack: svc.Stack, State: "has two writers", Cause: cause,
		Why: fmt.Sprintf("volume %s gets two writers, which destroys a database: %s", volume, cause),
		Do: "Do two stacks give their volumes the same name? Give each service its own volume. " +
			"If both may write, give the volume x-orch: {writers: many}",
	}
}

func mounts(old, next *api.ServiceSpec) bool {
	return !reflect.DeepEqual(old.Task.Mounts, next.Task.Mounts)
}

// writer is a service with one of the named volumes that it writes to.
type writer struct {
	*api.Service
	mount *api.Mount
}

// writesOf returns the volumes that a service writes to as long as it exists.
func writesOf(svc *api.Service) (list []writer) {
	if svc == nil || svc.Spec.Mode.Job() || !svc.Spec.Mode.Global() && svc.Spec.Replicas == 0 {
		return nil
	}
	for i := range svc.Spec.Task.Mounts {
		m := &svc.Spec.Task.Mounts[i]
		if m.NamedVolume() && !m.ReadOnly && !ownVolume.MatchString(m.Source) {
			list = append(list, writer{svc, m})
		}
	}
	return list
}

// ownVolume matches the placeholders that make a volume's name differ between services.
var ownVolume = regexp.MustCompile(`\.(Service\.|Task\.(ID|Name))`)

// wrote reports whether a service had the volume for writing before the plan.
func wrote(p *change.Plan, w writer) bool {
	return slices.ContainsFunc(writesOf(p.Before().Services[w.ID]), func(old writer) bool { return old.mount.Source == w.mount.Source })
}

// resembles reports whether two writers seem to be the same program.
func (w writer) resembles(other writer) bool {
	return w.mount.Subpath == other.mount.Subpath &&
		(w.mount.Target == other.mount.Target || change.ImageName(w.Spec.Task.Image) == change.ImageName(other.Spec.Task.Image))
}

// isTwin reports whether two writers are one server under two names. A web server and its worker often have one image
// and one volume, so they must also agree in their commands and variables. On a database's directory, it is enough
// that both run their image's server.
func (w writer) isTwin(other writer) bool {
	a, b := &w.Spec.Task, &other.Spec.Task
	if !w.resembles(other) || !slices.Equal(a.Entrypoint, b.Entrypoint) {
		return false
	}
	if w.isServer() && other.isServer() {
		return true
	}
	return change.ImageName(a.Image) == change.ImageName(b.Image) && slices.Equal(a.Command, b.Command) && slices.Equal(a.Env, b.Env)
}

// isServer reports whether the writer runs a database server on its volume.
func (w writer) isServer() bool {
	data, is := database.RecognizeService(&w.Spec).Files()
	return is && data.Mount == w.mount
}
