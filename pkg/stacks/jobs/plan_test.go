package jobs

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
)

// world runs all of the leader's planners for one node. Each plan is a new leader's.
type world struct {
	*testing.T
	snap *api.Snapshot
	now  time.Time
	ids  int
}

func newWorld(t *testing.T, specs ...api.ServiceSpec) *world {
	node := &api.Node{
		ID: "n", Hostname: "n1", Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
		Addr: netip.MustParseAddr("192.0.2.1"),
	}
	w := &world{T: t, now: time.Date(2027, 1, 1, 10, 30, 0, 0, time.UTC), snap: &api.Snapshot{
		Index: 1, Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}, Nodes: map[api.NodeID]*api.Node{"n": node},
	}}
	w.deploy(specs...)
	return w
}

func jobSpec(name string, job api.JobSpec, dependsOn ...string) api.ServiceSpec {
	spec := api.ServiceSpec{Name: name, Mode: api.ModeReplicatedJob, Replicas: 1, Job: &job, Task: api.TaskSpec{Image: "i:1"}}
	for _, d := range dependsOn {
		spec.DependsOn = append(spec.DependsOn, api.Dependency{Service: d, Condition: api.DependencyCompleted})
	}
	return spec
}

func hourly(queue bool) api.ServiceSpec {
	return jobSpec("a", api.JobSpec{Schedules: []api.Schedule{{Cron: "@hourly", Queue: queue}}})
}

func (w *world) newID() string { w.ids++; return fmt.Sprint("id", w.ids) }

func (w *world) make(edit change.Edit) (*change.Plan, error) {
	return change.Make(change.Input{Snapshot: w.snap, Now: w.now, NewID: w.newID, Checks: []change.Check{check}}, edit)
}

func (w *world) deploy(specs ...api.ServiceSpec) {
	w.Helper()
	p, err := w.make(change.Deploy{DeployRequest: &api.DeployRequest{Stack: "s", Services: specs}})
	if err != nil {
		w.Fatal(err)
	}
	w.commit(p.Changes...)
}

// commit stores changes, and plans until nothing is left. The node starts and stops tasks as told.
func (w *world) commit(changes ...api.Change) {
	w.Helper()
	for range 100 {
		w.snap = store.After(w.snap, changes)
		planner := reconcile.Planner{Steps: []reconcile.Step{plan}}
		changes = planner.Plan(orchestrator.Input{Snapshot: w.snap, Now: w.now, Acked: w.snap.Index, NewID: func() api.TaskID { return api.TaskID(w.newID()) }}).Changes
		if len(changes) == 0 {
			if changes = w.reports(); len(changes) == 0 {
				return
			}
		}
	}
	w.Fatal("the planners do not come to rest")
}

func (w *world) reports() (changes []api.Change) {
	for _, t := range w.snap.Tasks {
		next := *t
		switch state := t.Status.State; {
		case state == api.TaskAssigned:
			next.Status.State = api.TaskRunning
		case state == api.TaskRunning && t.Desired == api.DesiredStop:
			next.Status.State = api.TaskShutdown
		case state.Terminal() && !t.Status.Removed:
			next.Status.Removed = true
		default:
			continue
		}
		changes = append(changes, api.Change{Task: &next})
	}
	return changes
}

func (w *world) wait(d time.Duration) { w.now = w.now.Add(d); w.commit() }

func (w *world) exit(name string, code int) {
	t := *w.snap.Tasks[w.snap.ServiceByName(name).Job.Current().Task]
	t.Status.State = api.TaskComplete
	if code != 0 {
		t.Status = api.TaskStatus{State: api.TaskFailed, ExitCode: code, Message: fmt.Sprint("exit code ", code)}
	}
	w.commit(api.Change{Task: &t})
}

func (w *world) ask(name string, do func(job) ([]int, error)) {
	w.Helper()
	j := edit(w.snap, w.snap.ServiceByName(name), w.now)
	if _, err := do(j); err != nil {
		w.Fatal(err)
	}
	w.commit(api.Change{Service: j.Service})
}

// want compares all runs, running tasks and problems.
func (w *world) want(want ...string) {
	w.Helper()
	var got []string
	for _, svc := range find.Services(w.snap, "") {
		for _, r := range edit(w.snap, svc, w.now).Job.Runs {
			got = append(got, fmt.Sprintf("%s %s %s %s", api.RunName(svc, &r), r.Trigger, r.Due.Format("15:04"), r.State))
		}
		for _, t := range find.Tasks(w.snap, svc.ID) {
			if t.Status.State == api.TaskRunning {
				got = append(got, t.ServiceName+" runs "+t.Spec.Image)
			}
		}
	}
	for _, p := range problems(w.snap, w.now) {
		got = append(got, p.Name+": "+p.Why)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.Fatalf("-want +got:\n%s", diff)
	}
}

func TestDeploysLeaveRunsAlone(t *testing.T) {
	spec := hourly(false)
	w := newWorld(t, spec)
	w.want()
	w.wait(30 * time.Minute)
	spec.Task.Image, spec.Job = "i:2", &api.JobSpec{Schedules: []api.Schedule{{Cron: "0 * * * *"}}}
	w.deploy(spec)
	w.want("a#1 schedule 11:00 running", "a runs i:1")
	w.exit("a", 3)
	w.deploy(spec)
	w.want("a#1 schedule 11:00 failed", "a: run 1 of the job has failed: exit code 3")
	w.wait(time.Hour)
	w.want("a#1 schedule 11:00 failed", "a#2 schedule 12:00 running", "a runs i:2", "a: run 1 of the job has failed: exit code 3")
	w.exit("a", 0)
	w.want("a#1 schedule 11:00 failed", "a#2 schedule 12:00 succeeded")
}

func TestConcurrency(t *testing.T) {
	w := newWorld(t, hourly(false))
	w.wait(30 * time.Minute)
	w.wait(61 * time.Minute)
	w.want("a#1 schedule 11:00 running", "a runs i:1", "a: run 1 of the job has not ended after 1h, and blocks the schedule")
	w.ask("a", job.request)
	w.ask("a", job.stop)
	w.want("a#1 schedule 11:00 stopped", "a#2 manual 12:01 stopped")

	w = newWorld(t, hourly(true))
	w.wait(30 * time.Minute)
	w.wait(time.Hour)
	w.want("a#1 schedule 11:00 running", "a#2 schedule 12:00 queued", "a runs i:1")
	w.exit("a", 0)
	w.want("a#1 schedule 11:00 succeeded", "a#2 schedule 12:00 running", "a runs i:1")
}

func TestPause(t *testing.T) {
	paused := hourly(false)
	paused.Replicas = 0
	w := newWorld(t, hourly(false))
	w.deploy(paused)
	w.wait(time.Hour)
	w.deploy(hourly(false))
	w.want()
	w.wait(30 * time.Minute)
	w.want("a#1 schedule 12:00 running", "a runs i:1")
}

// A manager with newer time zone data has accepted the schedule. A test cannot change the data, so a known zone stands for
// the upgrade.
func TestAdviceForUnknownZone(t *testing.T) {
	w := newWorld(t, hourly(false))
	inZone := func(zone string) *api.Snapshot {
		svc := *w.snap.ServiceByName("a")
		svc.Spec.Job = &api.JobSpec{Schedules: []api.Schedule{{Cron: "@hourly", Timezone: zone}}}
		return w.snap.With([]api.Change{{Service: &svc}})
	}
	found := problems(inZone("Europe/Newtown"), w.now)
	if len(found) != 1 || found[0].Code != api.ProblemJobSchedule || found[0].Do != "upgrade the manager's time zone data" {
		t.Errorf("with an unknown zone: %+v", found)
	}
	if found := problems(inZone("Europe/Paris"), w.now); len(found) > 0 {
		t.Errorf("with a known zone: %+v", found)
	}
}

func TestAdviceWithoutManualRuns(t *testing.T) {
	spec := hourly(false)
	spec.Job.NoManual = true
	w := newWorld(t, spec)
	w.wait(time.Hour)
	w.exit("a", 1)
	want := "see `orch job logs a 1`, and fix the cause. The job is broken until its next run succeeds, or you pause it: `orch service scale a=0`"
	if found := problems(w.snap, w.now); len(found) != 1 || found[0].Do != want {
		t.Errorf("problems: %+v", found)
	}
}

func TestRunsThatCannotFinish(t *testing.T) {
	node := func(w *world, state api.NodeState, availability api.Availability) {
		n := *w.snap.Nodes["n"]
		n.State, n.Availability = state, availability
		w.commit(api.Change{Node: &n})
	}
	for why, happen := range map[string]func(*world){
		"node n1 was lost": func(w *world) {
			node(w, api.NodeDown, api.AvailabilityActive)
			node(w, api.NodeReady, api.AvailabilityActive)
		},
		"node n1 was removed": func(w *world) { w.commit(api.Change{Node: w.snap.Nodes["n"], Delete: true}) },
		"it took longer than its timeout of 1h0m0s": func(w *world) {
			node(w, api.NodeReady, api.AvailabilityDrain)
			w.want("a#1 manual 10:30 running", "a runs i:1")
			w.wait(time.Hour)
		},
	} {
		w := newWorld(t, jobSpec("a", api.JobSpec{Timeout: time.Hour}))
		w.ask("a", job.request)
		happen(w)
		w.want("a#1 manual 10:30 failed", "a: run 1 of the job has failed: "+why)
	}
	w := newWorld(t, jobSpec("a", api.JobSpec{}, "gone"))
	w.ask("a", job.request)
	w.wait(api.DefaultProgressDeadline)
	w.want("a#1 manual 10:30 failed", fmt.Sprintf("a: run 1 of the job has failed: it did not start within %v: waits for gone, which does not exist", api.DefaultProgressDeadline))
}

func TestJobDependsOnJob(t *testing.T) {
	w := newWorld(t, jobSpec("a", api.JobSpec{}, "b"), jobSpec("b", api.JobSpec{NoManual: true}))
	w.want()
	w.ask("a", job.request)
	w.exit("b", 1)
	w.ask("a", job.request)
	w.exit("b", 0)
	w.want("a#1 manual 10:30 failed", "a#2 manual 10:30 running", "a runs i:1", "b#1 depends_on 10:30 failed", "b#2 depends_on 10:30 succeeded",
		"a: run 1 of the job has failed: it depends on b, whose run 1 has not succeeded")
}

func TestServiceDependsOnJob(t *testing.T) {
	migrate, web := jobSpec("a", api.JobSpec{}), jobSpec("web", api.JobSpec{}, "a")
	web.Job, web.Mode = nil, api.ModeReplicated
	w := newWorld(t, migrate, web)
	w.exit("a", 1)
	w.want("a#1 depends_on 10:30 failed", "a: run 1 of the job has failed: exit code 1")
	w.deploy(migrate, web)
	w.exit("a", 0)
	w.deploy(migrate, web)
	w.want("a#1 depends_on 10:30 failed", "a#2 depends_on 10:30 succeeded", "web runs i:1")
}

func TestStateIsBounded(t *testing.T) {
	w := newWorld(t, hourly(true))
	for range 50 {
		w.wait(time.Hour)
		w.exit("a", 0)
	}
	for range 50 {
		w.wait(time.Hour)
	}
	state := w.snap.ServiceByName("a").Job
	got := []int{len(state.Runs), len(w.snap.Tasks), len(state.Calendar.Fired)}
	if diff := cmp.Diff([]int{api.KeptRuns + 1 + api.MaxQueuedRuns, api.KeptRuns + 1, 1}, got); diff != "" {
		t.Errorf("runs, tasks and spans (-want +got):\n%s", diff)
	}
}

func TestRefusals(t *testing.T) {
	w := newWorld(t, hourly(false))
	deploy := func(spec api.ServiceSpec) change.Edit {
		return change.Deploy{DeployRequest: &api.DeployRequest{Stack: "s", Services: []api.ServiceSpec{spec}}}
	}
	refused := func(edit change.Edit, want string) {
		t.Helper()
		if _, err := w.make(edit); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	refused(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"a"}}}, "a is a job with triggers: use `orch job run a` or `orch job stop a`")
	refused(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"a": 2}}}, "job a has one run at a time: scale it to 0 to pause its schedule, and to 1 to resume")
	refused(deploy(jobSpec("b", api.JobSpec{Schedules: []api.Schedule{{Cron: "@daily", Timezone: "Local"}}})), `job b: "Local" is not a time zone; write for example Europe/Paris or UTC`)
}

func TestRehearsalRunsNoJob(t *testing.T) {
	w := newWorld(t, hourly(true))
	w.commit(api.Change{Record: &api.Record{Kind: api.Rehearsals.Name, ID: api.RehearsalName}})
	once := api.ServiceSpec{Name: "once", Mode: api.ModeReplicatedJob, Replicas: 1, Task: api.TaskSpec{Image: "i:1"}}
	p, err := w.make(change.Deploy{DeployRequest: &api.DeployRequest{Stack: "s", Services: []api.ServiceSpec{hourly(true), once}}})
	if err != nil {
		t.Fatal(err)
	}
	if warnings := p.Consequences().Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], "runs no job: once does not run") {
		t.Errorf("warnings: %q", warnings)
	}
	w.commit(p.Changes...)
	w.wait(2 * time.Hour)
	w.want()
	if _, err := edit(w.snap, w.snap.ServiceByName("a"), w.now).request(); err == nil || !strings.Contains(err.Error(), "rehearsal") || len(w.snap.Tasks) > 0 {
		t.Errorf("a run by hand: %v; %d tasks", err, len(w.snap.Tasks))
	}
}
