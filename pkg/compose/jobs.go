package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/cron"
)

// A job is scanned and converted as a service of the same name: its keys are recorded at services.NAME, and most
// have the rules of services. Only messages have the path that the user wrote.

var jobRules = []rule{
	{"jobs.*.triggers.manual", honoured, ""},
	{"jobs.*.triggers.schedule.[].concurrency", honoured, ""},
	{"jobs.*.triggers.schedule.[].cron", honoured, ""},
	{"jobs.*.triggers.schedule.[].missed_fires", honoured, ""},
	{"jobs.*.triggers.schedule.[].timezone", differs, "the default is UTC, whatever the zone of the nodes; see [Jobs](../guides/jobs.md)"},
	{"jobs.*.x-orch.constraints", honoured, ""},
	{"jobs.*.x-orch.docker_socket", honoured, ""},
	{"jobs.*.x-orch.progress_deadline", honoured, ""},
	{"jobs.*.x-orch.reach", honoured, ""},
	{"jobs.*.x-orch.timeout", honoured, ""},
}

// notForJobs has the keys that only services have, with a hint.
var notForJobs = map[string]string{
	"deploy":  "use cpus and mem_limit for limits, and x-orch.constraints for placement",
	"restart": "a failed run is not repeated",
	"attach":  "", "container_name": "", "develop": "", "external_links": "", "links": "",
	"post_start": "", "pre_start": "", "pre_stop": "", "provider": "", "scale": "",
}

// jobKey returns the path and the pattern under which a key is scanned. It returns false if it has refused the key.
func (s *scan) jobKey(key *yaml.Node, path, pattern string) (_, _ string, ok bool) {
	name := key.Value
	switch pattern {
	case "services", "jobs":
		isJob := pattern == "jobs"
		if was, known := s.jobs[name]; known && was != isJob {
			s.jobs[name] = isJob
			s.fail(key, "services."+name, "a service and a job have this name", "rename one of them")
			return "", "", false
		}
		s.jobs[name] = isJob
		return "services", pattern, true
	case "jobs.*":
		if hint, refused := notForJobs[name]; refused {
			s.fail(key, below1(path, name), "only services have this key", hint)
			return "", "", false
		}
		if Nearest(name, below[pattern]) == "" {
			return path, "services.*", true
		}
	}
	return path, pattern, true
}

// written returns a path as the user wrote it.
func (s *scan) written(path string) string {
	rest, ok := strings.CutPrefix(path, "services.")
	for end := len(rest); ok && end > 0; end = strings.LastIndexAny(rest[:end], ".[") { // a name may have dots
		if isJob, known := s.jobs[rest[:end]]; isJob {
			return "jobs." + rest
		} else if known {
			break
		}
	}
	return path
}

// jobsAsServices adds the model's jobs to its services. To depend on a job is to wait for its success.
func jobsAsServices(model *types.Project) {
	with := func(services types.Services, jobs types.Jobs) types.Services {
		all := types.Services{}
		maps.Copy(all, services)
		for name, job := range jobs {
			all[name] = types.ServiceConfig{
				Name: name, Profiles: job.Profiles, ContainerSpec: job.ContainerSpec, WorkloadSpec: job.WorkloadSpec, Extensions: job.Extensions,
			}
		}
		return all
	}
	model.Services, model.DisabledServices = with(model.Services, model.Jobs), with(model.DisabledServices, model.DisabledJobs)
	for _, service := range model.Services {
		for name, dependency := range service.DependsOn {
			if _, isJob := model.Jobs[name]; isJob {
				dependency.Condition = types.ServiceConditionCompletedSuccessfully
				service.DependsOn[name] = dependency
			}
		}
	}
}

// job completes the spec of a job. It does nothing for a service.
func (c *converter) job(at, name string, spec *api.ServiceSpec) {
	in, isJob := c.model.Jobs[name]
	if !isJob {
		return
	}
	triggers := cmp.Or(in.Triggers, &types.TriggerConfig{})
	spec.Job = &api.JobSpec{NoManual: triggers.Manual != nil && !*triggers.Manual}
	for i, schedule := range triggers.Schedule {
		spec.Job.Schedules = append(spec.Job.Schedules, c.schedule(fmt.Sprintf("%s.triggers.schedule[%d]", at, i), schedule))
	}
	if spec.Job.NoManual && len(triggers.Schedule) == 0 && !c.awaited[name] {
		c.warnAt(at+".triggers", "the job never runs", "add a schedule, or allow manual runs")
	}
	spec.Mode, spec.Restart = api.ModeReplicatedJob, api.RestartPolicy{Condition: api.RestartNone}
	if spec.Task.Health == nil { // the check of an application's image would end a job that uses the image
		spec.Task.Health = &api.Healthcheck{Test: []string{"NONE"}}
	}
	own, _ := in.Extensions["x-orch"].(map[string]any)
	if value, ok := own["timeout"]; ok {
		spec.Job.Timeout = c.someTime(at+".x-orch.timeout", value)
	}
	if value, ok := own["constraints"]; ok {
		spec.Placement.Constraints = c.jobConstraints(at+".x-orch.constraints", value)
	}
}

func (c *converter) schedule(at string, in types.ScheduleConfig) api.Schedule {
	if _, err := cron.Zone(in.Timezone); err != nil {
		c.failAt(at+".timezone", err.Error(), "")
	}
	if _, err := cron.Parse(in.Cron, time.UTC); err != nil {
		c.failAt(at+".cron", err.Error(), "")
	}
	if !slices.Contains([]string{"", "forbid", "queue"}, in.Concurrency) {
		c.failAt(at+".concurrency", fmt.Sprintf("%q is not a policy", in.Concurrency), "use forbid or queue")
	}
	if !slices.Contains([]string{"", "one", "skip"}, in.MissedFires) {
		c.failAt(at+".missed_fires", fmt.Sprintf("%q is not a policy", in.MissedFires), "use one or skip")
	}
	return api.Schedule{Cron: in.Cron, Timezone: in.Timezone, Queue: in.Concurrency == "queue", SkipMissed: in.MissedFires == "skip"}
}

func (c *converter) jobConstraints(at string, value any) (constraints []api.Constraint) {
	list, ok := value.([]any)
	if !ok {
		c.failAt(at, "must be a list", formOf("must be a list"))
	}
	for i, item := range list {
		one, f := parseConstraint(fmt.Sprint(item))
		c.failIfRefused(fmt.Sprintf("%s[%d]", at, i), f)
		constraints = append(constraints, one)
	}
	return constraints
}
