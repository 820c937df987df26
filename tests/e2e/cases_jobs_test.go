package e2e

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func init() { cases = append(cases, userCase{"jobs", testJobs}) }

// testJobs runs jobs by each trigger: a service that depends on one, a user, and a schedule.
func testJobs(t *testing.T, d *desk) {
	const done = "the work is done"
	env := d.env
	deploy := func(dir string) {
		t.Helper()
		d.env = append(env[:len(env):len(env)], "DIR="+dir)
		d.do(t, nil, "deploy", "cron")
	}
	history := func(job, want string) {
		t.Helper()
		if got := d.do(t, nil, "job", "history", "--format", "{{.Trigger}} {{.State}}", job); got != want {
			t.Errorf("the runs of %s are %q, want %q", job, got, want)
		}
	}
	deploy("/missing")
	d.do(t, []string{"cron_tick", "* * * * * Asia/Kathmandu", "never"}, "job", "ls", "cron")
	d.do(t, []string{"0/0 (idle)"}, "stack", "services", "cron")
	d.fail(t, []string{"manual: false"}, "job", "run", "cron_migrate")
	d.fail(t, []string{"no such file", "cron_report: run 1 failed"}, "job", "run", "cron_report")
	d.fail(t, []string{"cron_report", "run 1 of the job has failed"}, "doctor")

	d.do(t, []string{"run 1 is queued"}, "job", "run", "--detach", "cron_endless")
	d.awaitOutput(t, "1/1 (running)", "service", "ls", "--filter", "name=cron_endless")
	deploy("/")
	d.do(t, []string{done, "run 2 succeeded"}, "job", "run", "cron_report")
	d.do(t, []string{"no such file"}, "job", "logs", "cron_report", "1")
	history("cron_report", "manual succeeded\nmanual failed\n")
	history("cron_migrate", "depends_on succeeded\n")
	history("cron_endless", "manual running\n")
	d.do(t, []string{"run 1 has ended"}, "job", "stop", "cron_endless")
	history("cron_endless", "manual stopped\n")

	d.awaitOutput(t, "succeeded", "job", "history", "cron_tick")
	d.do(t, []string{done}, "service", "logs", "cron_tick")
	d.do(t, nil, "stack", "rm", "cron")
}

// awaitOutput repeats a command until it prints a text.
func (d *desk) awaitOutput(t *testing.T, text string, args ...string) {
	t.Helper()
	await(t, 4*time.Minute, text, func() error {
		out, err := d.try(t, args...)
		if err == nil && !strings.Contains(out, text) {
			err = errors.New(out)
		}
		return err
	})
}
