package deployers

import (
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

func (j *judge) deploy(req *api.DeployRequest) {
	if j.stack(req.Stack); j.owns(req.Stack) && j.found(req.Validate()) {
		j.composeFile(req)
	}
}

// runFile judges the part of a compose file that `orch run -c` sends.
func (j *judge) runFile(file *api.DeployRequest) {
	for i := range file.Services {
		file.Services[i].TrimForRun()
	}
	if j.stack(file.Stack); j.owns(file.Stack) {
		j.composeFile(file)
	}
}

func (j *judge) composeFile(req *api.DeployRequest) {
	if req.TakeRoutes {
		j.refuse("take routes from other stacks")
	}
	if len(req.Homes) > 0 {
		j.refuse("choose among the copies of a volume")
	}
	for s, build := range builtFor(req, func(s *api.ServiceSpec) bool { return s.Task.Pin.ID != "" }) {
		s.Task.Pin = build.Task.Pin
	}
	peers := peersIn(j.snap, req.Stack)
	for i := range req.Services {
		peers = append(peers, &req.Services[i])
	}
	for i := range req.Services {
		j.requested(&req.Services[i], peers)
	}
	for _, n := range req.Networks {
		j.network(n.Name)
	}
	for _, f := range req.Files {
		j.file(f.Class, f.Name)
	}
	for _, name := range req.ExternalVolumes {
		j.volume(name)
	}
	for _, m := range req.Mirrors {
		if j.volume(m.Volume); !j.mayName(m.Volume) && j.othersMount(m.Volume) {
			j.refuse("mirror the volume %s, which another stack uses", m.Volume)
		}
	}
}

// requested judges a spec that the user has sent.
func (j *judge) requested(s *api.ServiceSpec, peers []*api.ServiceSpec) {
	j.spec(s, peers)
	defer j.about(s.Name)()
	if !j.mayHaveService(s.Name) {
		j.refuse("use this name, which belongs to another stack")
	}
	if s.Task.Attended != nil {
		j.refuse("pose as a task of `orch run`")
	}
	old := j.snap.ServiceByName(s.Name)
	for _, image := range imagesOf(&s.Task) {
		j.image(&image, old)
	}
}

func (j *judge) setService(req *api.SetServiceRequest) {
	old := j.snap.Services[req.Service]
	if !j.ownsService(old) {
		j.refuse("create or change a service outside of a stack of its own")
		return
	}
	for _, ref := range req.Spec.Networks {
		if n, err := find.Network(j.snap, ref); err == nil && n.Name != ref { // a part of an ID
			j.network(n.Name)
		}
	}
	j.requested(&req.Spec, peersIn(j.snap, old.Stack))
}

func (j *judge) update(req *api.UpdateRequest) {
	old := j.service(&req.Service)
	if req.Image != "" {
		j.image(&api.TaskSpec{Image: req.Image, Pin: req.Pin, RegistryAuth: req.Auth}, old)
	}
	for _, f := range req.AddFiles {
		j.file(f.Class, f.Name)
	}
	if old == nil {
		return
	}
	sameProgram := api.UpdateRequest{Service: req.Service, Resolve: req.Resolve, Replicas: req.Replicas, Force: req.Force}
	if !reflect.DeepEqual(*req, sameProgram) {
		j.getsVolumes(&old.Spec)
	} else if req.Force || (req.Replicas != nil && *req.Replicas > old.Spec.Replicas) {
		j.startsAgain(old)
	}
}

func (j *judge) steer(req *api.SteerRequest) {
	svc := j.service(&req.Service)
	switch {
	case svc == nil, req.Action == api.SteerPause:
	case req.Action != api.SteerRollback:
		j.startsAgain(svc)
	default:
		if back := svc.RolledBackByUser(j.snap, time.Time{}); back != nil {
			j.getsVolumes(&back.Spec)
		}
	}
}

func (j *judge) restart(req *api.RestartRequest) {
	for i := range req.Names {
		svc, task := j.serviceOrTask(&req.Names[i])
		if task != nil {
			svc = j.snap.Services[task.ServiceID]
		}
		j.startsAgain(svc)
	}
}

// restored judges what only the nodes know about the specs of a release.
func (j *judge) restored(specs []api.ServiceSpec) {
	for i := range specs {
		if old := j.snap.ServiceByName(specs[i].Name); old != nil && old.Spec.SameTasks(&specs[i]) {
			j.startsAgain(old)
		} else {
			j.getsVolumes(&specs[i])
		}
	}
}

func (j *judge) plan(req *api.PlanRequest) {
	if len(req.UpdateNodes) > 0 {
		j.refuse("change nodes")
	}
	if req.Deploy != nil {
		j.deploy(req.Deploy)
		for s := range builtFor(req.Deploy, func(s *api.ServiceSpec) bool { return slices.Contains(req.Unbuilt, s.Name) }) {
			req.Unbuilt = append(req.Unbuilt, s.Name)
		}
	}
	if req.SetService != nil {
		j.setService(req.SetService)
	}
	if req.Steer != nil {
		j.steer(req.Steer)
	}
	if req.RemoveStacks != nil {
		j.removeStacks(req.RemoveStacks)
	}
}

func (j *judge) removeStacks(req *api.RemoveStacksRequest) {
	for _, name := range req.Stacks {
		j.stack(name)
	}
}

func (j *judge) services(refs []string) {
	for i := range refs {
		j.service(&refs[i])
	}
}

func (j *judge) scale(req *api.ScaleRequest) {
	byName := make(map[string]int)
	for ref, replicas := range req.Replicas {
		if svc := j.service(&ref); svc != nil && replicas > svc.Spec.Replicas {
			j.startsAgain(svc)
		}
		byName[ref] = replicas
	}
	req.Replicas = byName
}

// attach lets the user into a task only if the user could have deployed it. Old tasks of the service count too.
func (j *judge) attach(req *api.AttachRequest) {
	j.privileged(req.Exec != nil && req.Exec.Privileged, "--privileged")
	if req.Run != nil && req.Run.File != nil {
		if j.runFile(req.Run.File); req.Exec != nil || req.Copy != nil || req.Forward != nil {
			j.refuse("send several commands in one request")
		}
		return
	}
	svc, task := j.serviceOrTask(&req.Task)
	if task != nil {
		if svc = j.snap.Services[task.ServiceID]; req.Run != nil || svc == nil {
			j.refuse("use the task %s for this: name its service", task.Name())
			return
		}
	}
	if svc == nil {
		return
	}
	defer j.about(svc.Spec.Name)()
	j.task(&svc.Spec.Task)
	for _, name := range svc.Spec.Networks {
		j.network(name)
	}
	if req.Run == nil {
		for _, t := range find.Tasks(j.snap, svc.ID) {
			if t == task || req.Copy != nil || t.IsLive() {
				j.task(&t.Spec)
			}
		}
	}
}

// optionalStack is stack for a filter.
func (j *judge) watchStack(req *api.StackRequest) {
	j.optionalStack(req.Stack)
	if req.Goal == nil {
		return
	}
	if req.Goal.Deploy {
		j.stack(req.Stack)
	}
	for _, name := range api.SortedKeys(req.Goal.Services) {
		if svc := j.snap.ServiceByName(name); svc != nil && !j.ownsService(svc) {
			j.refuse("follow the service %s", name)
		}
	}
}

// stackStatus leaves out the services of others. One may get the name of a goal's service after the request.
func (j *judge) stackStatus(res *api.StackStatus) {
	isVisible := func(name string) bool {
		svc := j.snap.ServiceByName(name)
		return svc != nil && (j.ownsService(svc) || followsRoutes(svc))
	}
	keep(&res.Services, func(s api.ServiceStatus) bool { return isVisible(s.Name) })
	if res.Outcome == nil {
		return
	}
	isOwnOrGone := func(p api.OutcomePart) bool { return isVisible(p.Service) || j.snap.ServiceByName(p.Service) == nil }
	keep(&res.Outcome.Parts, isOwnOrGone)
	keep(&res.Outcome.Troubled, isOwnOrGone)
}

func (j *judge) optionalStack(name string) {
	if name != "" {
		j.stack(name)
	}
}

func (j *judge) tasks(req *api.TasksRequest) {
	if j.optionalStack(req.Stack); req.Service != "" {
		j.service(&req.Service)
	}
}

// serviceLogs limits the access log to the service's own time. That log knows only names, and another stack may have
// had the name before.
func (j *judge) serviceLogs(req *api.ServiceLogsRequest) {
	svc, task := j.serviceOrTask(&req.Service)
	if !req.Access {
		j.failure = api.WithStackLogs(j.failure)
		return
	}
	if task != nil {
		j.found(api.Errorf(api.CodeNotFound, "%s is a task, and requests are logged for each service: name %s", req.Service, task.ServiceName))
	}
	if svc == nil {
		return
	}
	limited := func(since time.Time) time.Time {
		return slices.MaxFunc([]time.Time{since, svc.CreatedAt}, time.Time.Compare)
	}
	req.Options.Since = limited(req.Options.Since)
	if resume := req.Options.Resume; resume != nil {
		resume.Since = limited(resume.Since)
		for task, since := range resume.Tasks {
			resume.Tasks[task] = limited(since)
		}
	}
}

func (j *judge) why(req *api.WhyRequest) {
	if _, task := j.serviceOrTask(&req.Name); task != nil {
		req.Name = string(task.ID) // a node may have the task's name
	}
}

func (j *judge) networks(req *api.NetworksRequest) {
	for i, ref := range req.Networks {
		if n, err := find.Network(j.view(), ref); j.found(err) {
			req.Networks[i] = n.Name
		}
	}
}

func (j *judge) fileRequest(req *api.FileRequest) {
	if f, err := find.File(j.view(), req); j.found(err) {
		req.File = string(f.ID)
	}
}
