package compose

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func loadJobs(t *testing.T, text string) (*Project, error) {
	return Load(t.Context(), "s", []Source{{Name: "f", Content: []byte(text)}}, Options{WorkingDir: t.TempDir(), Env: map[string]string{"NO": "false"}})
}

func TestJobs(t *testing.T) {
	p, err := loadJobs(t, `
x-app: &app {image: app, environment: {A: b}}
services:
  web: {<<: *app, depends_on: [report]}
jobs:
  report:
    <<: *app
    triggers:
      manual: $NO
      schedule: ["@hourly", {cron: "30 2 * * *", timezone: Asia/Tokyo, concurrency: queue, missed_fires: skip}]
    x-orch: {timeout: 1h}
  tool: {image: app, profiles: [tools], triggers: {manual: true}}
`)
	if err != nil {
		t.Fatal(err)
	}
	report, web := p.Services[0], p.Services[1]
	want := web
	want.Name, want.Alias, want.Mode, want.DependsOn = "s_report", "report", api.ModeReplicatedJob, nil
	want.Restart, want.Task.Health = api.RestartPolicy{Condition: api.RestartNone}, &api.Healthcheck{Test: []string{"NONE"}}
	want.Job = &api.JobSpec{NoManual: true, Timeout: time.Hour, Schedules: []api.Schedule{
		{Cron: "@hourly"}, {Cron: "30 2 * * *", Timezone: "Asia/Tokyo", Queue: true, SkipMissed: true},
	}}
	got := []any{report, web.DependsOn, p.Disabled}
	if diff := cmp.Diff([]any{want, []api.Dependency{{Service: "s_report", Condition: api.DependencyCompleted}}, []string{"s_tool"}}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestJobMessages(t *testing.T) {
	const job = "jobs:\n  a:\n    image: i\n    "
	const manual = job + "triggers: {manual: true}\n    "
	for text, want := range map[string]string{
		job + `triggers: {schedule: ["* * *"]}`:                         `f:4:27: jobs.a.triggers.schedule[0].cron: "* * *" is not a schedule: it needs five fields: minute, hour, day of month, month and day of week; write for example "30 3 * * *" or "@daily"`,
		job + `triggers: {schedule: [{cron: "@daily", timezone: Rom}]}`: `f:4:54: jobs.a.triggers.schedule[0].timezone: "Rom" is not a time zone; write for example Europe/Paris or UTC`,
		job + "trigers: {}":                    `f:4:5: jobs.a.trigers: unknown key; did you mean "triggers"?`,
		job + "user: x":                        `f:2:3: jobs.a: missing property 'triggers'`,
		manual + "restart: always":             `f:5:5: jobs.a.restart: only services have this key; a failed run is not repeated`,
		manual + "volumes: [data:/d]":          `f:5:15: jobs.a.volumes[0]: unknown volume "data"; declare it in the top-level volumes`,
		manual + "depends_on: [a]":             `f:5:5: jobs.a.depends_on: services depend on each other: a -> a`,
		manual + "\nservices: {a: {image: i}}": `f:6:12: services.a: a service and a job have this name; rename one of them`,
	} {
		if _, err := loadJobs(t, text); err == nil || err.Error() != want {
			t.Errorf("%s:\n got %v\nwant %s", text, err, want)
		}
	}
}
