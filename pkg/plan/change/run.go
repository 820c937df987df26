package change

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// maxRunName limits the name of a task's service, which is a DNS label.
const maxRunName = 63

// Run creates the service for a task of `orch run`.
type Run struct {
	*api.RunTaskRequest
	Survey // about the service of a compose file
}

func (e Run) apply(p *Plan) error {
	p.Learn(e.Survey)
	id := api.ServiceID(p.in.NewID())
	svc, err := e.model(p, id)
	if err != nil {
		return err
	}
	next := &api.Service{ID: id, Spec: runSpec(&svc.Spec, id, &e.Run)}
	next.Spec.Task.Attended.Stack, next.Spec.Task.Attended.Session = svc.Stack, e.Session
	next.Spec.Task.Attended.Session.At = p.in.Now
	homes := home.Of(p.after, svc, 1)
	if at := slices.IndexFunc(homes, func(h *home.Home) bool { return !h.IsAnonymous() }); at >= 0 { // other nodes have other files in that path
		placement := &next.Spec.Placement
		onHome := api.Constraint{Key: "node.id", Op: api.OpEqual, Value: string(homes[at].Node)}
		placement.Constraints = changedConstraints(placement.Constraints, []api.Constraint{onHome}, nil)
	}
	if other := database.Read(p.after, nil).Beside(next); other != nil {
		return api.Errorf(api.CodeConflict, "this run would start a second database server with %v, which %s has mounted: two servers on one directory destroy the data. "+
			"Give a command, such as a client or a shell, or use `orch exec`. For a repair, first stop the server with `orch service scale %s=0`",
			other.Directory, p.after.TaskName(other.Task), other.Task.ServiceName)
	}
	p.Put(next, api.ActionCreated)
	return nil
}

// model returns the service whose task the run imitates.
func (e Run) model(p *Plan, id api.ServiceID) (*api.Service, error) {
	if e.Run.File != nil {
		return p.runFromFile(e.Run.File, id, e.Run.NoDeps)
	}
	svc, err := find.ServiceNamed(p.after, e.Service)
	if err == nil && svc == nil {
		return find.Service(p.after, e.Service)
	}
	return svc, err
}

// runName returns the name of a run's copy of an object.
func runName(name string, id api.ServiceID) string {
	suffix := "_run_" + string(id[:min(6, len(id))])
	return name[:min(len(name), maxRunName-len(suffix))] + suffix
}

// runSpec returns the spec of a service with one task, like those of spec but without their ports, names
// and hooks.
func runSpec(spec *api.ServiceSpec, id api.ServiceID, run *api.Run) api.ServiceSpec {
	task := spec.Task
	task.Singleton, task.Forced, task.Hooks = false, 0, nil
	task.Health = &api.Healthcheck{Test: []string{"NONE"}}
	task.Env = changedEnv(task.Env, run.Env, nil)
	task.Files = withoutOverridden(&task)
	task.User, task.WorkingDir = cmp.Or(run.User, task.User), cmp.Or(run.WorkingDir, task.WorkingDir)
	options := task.Options()
	options.TTY, options.StdinOpen = run.TTY, run.Stdin
	task.Container = &options
	task.Attended = &api.Attended{Entrypoint: task.Entrypoint, Command: task.Command}
	if len(run.Entrypoint) > 0 {
		task.Attended.Entrypoint, task.Attended.Command = run.Entrypoint, nil
	}
	if len(run.Command) > 0 {
		task.Attended.Command = run.Command
	}
	task.Entrypoint, task.Command = nil, nil // Attended has them
	placement := spec.Placement
	placement.Preferences, placement.MaxReplicasPerNode = nil, 0
	out := api.ServiceSpec{
		Name: runName(spec.Name, id), Labels: spec.Labels, Mode: api.ModeReplicatedJob, Replicas: 1, Task: task, Networks: spec.Networks, Links: spec.Links,
		Reach: spec.Reach, EndpointMode: api.EndpointDNSRR, Placement: placement, Restart: api.RestartPolicy{Condition: api.RestartNone},
	}
	for _, d := range spec.DependsOn {
		if !run.NoDeps && !api.IsStepName(d.Service, spec.Name) {
			out.DependsOn = append(out.DependsOn, d)
		}
	}
	return out
}
