package change_test

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/dockerapi/swarmapi"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/net/netrules"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/stacks/jobs"
	"github.com/orch-dev/orch/pkg/stacks/releases"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// town is a cluster with several stacks and the planners of the features. Rehearsals move it on.
type town struct {
	*operator
	change.Input
	stacks map[string][]*resident
}

func newTown(t *testing.T, nodes int, seed uint64) *town {
	all := feature.List{
		volumes.New(volumes.Config{}), mirrors.New(nil), backups.New(backups.Config{}), frontdoor.New(frontdoor.Config{}), netrules.New(netrules.Config{}),
		jobs.New(), {Plan: reboot.Step}, {Plan: swarmapi.ForgetDetails}, releases.New(),
	}
	c := newCluster(t, nodes, seed)
	for id := range c.snap().Nodes {
		c.changeNode(id, func(n *api.Node) { n.Info.MoreVolumes = true })
	}
	return &town{
		operator: &operator{cluster: c}, stacks: map[string][]*resident{},
		Input: change.Input{Snapshot: c.snap(), Now: c.now, NewID: c.newID, Checks: all.Checks(), Steps: all.Steps()},
	}
}

func (w *town) load(stack, text string) (change.Deploy, error) {
	project, err := compose.Load(w.t.Context(), stack, []compose.Source{{Name: "compose.yaml", Content: []byte(text)}}, compose.Options{WorkingDir: "/srv"})
	if err != nil {
		return change.Deploy{}, err
	}
	req := &api.DeployRequest{Stack: stack, Services: project.Services, Files: project.Files, Mirrors: project.Mirrors, Prune: true}
	for _, n := range project.Networks {
		req.Networks = append(req.Networks, api.NetworkSpec(n))
	}
	return change.Deploy{DeployRequest: req}, nil
}

func (w *town) deploy(stack, text string) change.Deploy {
	deploy, err := w.load(stack, text)
	if err != nil {
		w.t.Fatalf("%v\n%s", err, text)
	}
	return deploy
}

func (w *town) mustPlan(edit change.Edit) *change.Plan {
	plan, err := change.Make(w.Input, edit)
	if err != nil {
		w.t.Fatal(err)
	}
	return plan
}

func (w *town) finish(changes []api.Change) { w.Input = change.Finish(w.Input, changes) }

// resident is a service of a stack. Its strings are parts of a compose file.
type resident struct {
	name, kind, storage, needs, order, failure, constraint, memory string
	release, replicas                                              int
}

func (w *town) vary(r *resident) {
	pick(w.operator,
		func() { r.release++ }, func() { r.release++ }, func() { r.release++ },
		func() { r.replicas = pick(w.operator, 0, 1, 1, 2, 3) },
		func() {
			r.kind = pick(w.operator, "", "", "global", "job", "cron", "once", "sidecar", "route", "port", "absent")
		},
		func() { r.storage = pick(w.operator, "", "own", "common", "slots", "mirror", "path", "config") },
		func() { r.needs = pick(w.operator, "", "service_started", "service_completed_successfully") },
		func() { r.order = pick(w.operator, "start-first", "stop-first") },
		func() { r.failure = pick(w.operator, "pause", "rollback", "continue") },
		func() {
			r.constraint = pick(w.operator, "", "", "node.hostname==n1", "node.hostname!=n2", "node.hostname==nowhere")
		},
		func() { r.memory = pick(w.operator, "1M", "1G", "3G", "7G") },
	)()
}

// entry returns the service's part of the compose file. first is the stack's first service, which others depend on.
func (r *resident) entry(stack string, first *resident) string {
	image, size, keys := "app", fmt.Sprint("replicas: ", r.replicas), []string{fmt.Sprintf("environment: [RELEASE=%d]", r.release)}
	hasFirst := r != first && first.kind != "absent"
	switch r.kind {
	case "global":
		size = "mode: global"
	case "job":
		size = "mode: replicated-job"
	case "cron":
		return fmt.Sprintf("%s: {image: app, %s, triggers: {schedule: [{cron: '* * * * *'}]}}", r.name, keys[0])
	case "once":
		keys = append(keys, "restart: 'no'")
	case "route":
		keys = append(keys, fmt.Sprintf("x-orch: {http: '%s.%s.example.com:80'}", r.name, stack))
	case "port":
		keys = append(keys, "ports: [{target: 80, published: 8080, mode: host}]")
	case "sidecar":
		if hasFirst && first.kind == "" {
			return fmt.Sprintf("%s: {image: app, %s, network_mode: 'service:%s', deploy: {resources: {reservations: {memory: %s}}}}", r.name, keys[0], first.name, r.memory)
		}
	}
	switch r.storage {
	case "":
	case "path":
		image, keys = "postgres", append(keys, "volumes: ['/srv/db:/var/lib/postgresql/data']")
	case "config":
		keys = append(keys, "configs: [settings]")
	default:
		keys = append(keys, fmt.Sprintf("volumes: ['%s:/data']", r.storage))
	}
	if hasFirst && r.needs != "" {
		keys = append(keys, fmt.Sprintf("depends_on: {%s: {condition: %s}}", first.name, r.needs))
	}
	if !strings.Contains(size, "job") {
		size += fmt.Sprintf(", update_config: {order: %s, failure_action: %s, delay: 40s}", r.order, r.failure)
	}
	return fmt.Sprintf("%s: {image: %s, %s, deploy: {%s, placement: {constraints: [%s]}, resources: {reservations: {memory: %s}}}}",
		r.name, image, strings.Join(keys, ", "), size, r.constraint, r.memory)
}

func (w *town) composeOf(stack string) string {
	residents, services, jobs := w.stacks[stack], "", ""
	for _, r := range residents {
		switch entry := "  " + r.entry(stack, residents[0]) + ",\n"; {
		case r.kind == "cron" && r != residents[2]:
			jobs += entry
		case r.kind == "cron": // a file needs a service
			services += "  z: {image: app},\n"
		case r.kind != "absent" || r == residents[2]:
			services += entry
		}
	}
	return fmt.Sprintf("services: {\n%s  }\njobs: {\n%s  }\nconfigs: {settings: {content: 'version %d'}}\n", services, jobs, residents[0].release) + townVolumes
}

// townVolumes ends each compose file. All stacks share the volume common1.
const townVolumes = "volumes: {own: {}, common: {name: common1}, slots: {name: 'common{{.Task.Slot}}'}, mirror: {x-orch: {copies: 2, size: 1g}}}\n"

// randomEdit returns a command, and describes it. undo takes back its changes of the compose files.
func (w *town) randomEdit(stack string) (_ change.Edit, text string, undo func()) {
	r := pick(w.operator, w.stacks[stack]...)
	name, saved := stack+"_"+r.name, *r
	undo = func() { *r = saved }
	switch w.rand.IntN(20) {
	case 0:
		n := w.rand.IntN(4)
		return change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{name: n}}}, fmt.Sprintf("scale %s=%d", name, n), undo
	case 1, 2:
		name += pick(w.operator, "", ".1")
		return change.Restart{RestartRequest: &api.RestartRequest{Names: []string{name}}}, "restart " + name, undo
	case 3:
		return change.Steer{SteerRequest: &api.SteerRequest{Service: name, Action: api.SteerRollback}}, "rollback " + name, undo
	case 4:
		return change.RemoveServices{RemoveServicesRequest: &api.RemoveServicesRequest{Services: []string{name}}}, "rm " + name, undo
	case 5:
		node, to := pick(w.operator, "n1", "n2", "n3"), pick(w.operator, api.AvailabilityDrain, api.AvailabilityPause, api.AvailabilityActive, api.AvailabilityActive)
		return availability(node, to), fmt.Sprint(to, " ", node), undo
	}
	for range 3 {
		w.vary(r)
	}
	deploy, err := w.load(stack, w.composeOf(stack))
	if err != nil { // not all keys go together
		undo()
		return w.randomEdit(stack)
	}
	return deploy, "deploy " + stack + "\n" + w.composeOf(stack), undo
}

// mishap returns a change that no user asks for: a node is lost or returns, or a task fails.
func (w *town) mishap() []api.Change {
	tasks := api.Sorted(w.Snapshot.Tasks)
	if len(tasks) == 0 || w.rand.IntN(3) == 0 {
		n := *pick(w.operator, api.Sorted(w.Snapshot.Nodes)...)
		n.State = pick(w.operator, api.NodeDown, api.NodeReady)
		n.Rebalance = n.State == api.NodeReady
		w.log = append(w.log, fmt.Sprint(n.ID, " is ", n.State))
		return []api.Change{{Node: &n}}
	}
	task := *pick(w.operator, tasks...)
	if task.Status.State != api.TaskRunning {
		return nil
	}
	task.Status.State, task.Status.NoImage = api.TaskFailed, w.rand.IntN(2) == 0
	w.log = append(w.log, fmt.Sprint(task.Name(), " fails, without its image: ", task.Status.NoImage))
	return []api.Change{{Task: &task}}
}

// proceed commits changes. The cluster then settles, or sometimes only takes a few steps.
func (w *town) proceed(changes []api.Change) {
	if w.rand.IntN(4) > 0 {
		w.finish(changes)
		return
	}
	w.log = append(w.log, "(does not wait)")
	w.Input = change.Advance(w.Input, changes, w.rand.IntN(5))
}

// live gives random commands, and compares both rehearsals of each. It counts the plans with steps and bystanders.
func (w *town) live() (shortcuts int64) {
	stacks := []string{"a", "b", "c"}
	for _, stack := range stacks {
		for _, name := range []string{"x", "y", "z"} {
			w.stacks[stack] = append(w.stacks[stack], &resident{name: name, replicas: 1, order: "start-first", failure: "pause", memory: "1G"})
		}
	}
	if w.rand.IntN(10) == 0 {
		small := *w.Snapshot.Cluster
		small.Pool = "10.0.0.0/27"
		w.finish([]api.Change{{Cluster: &small}})
	}
	for range 30 {
		if w.rand.IntN(6) == 0 {
			w.proceed(w.mishap())
		}
		edit, text, undo := w.randomEdit(pick(w.operator, stacks...))
		plan, err := change.Make(w.Input, edit)
		if err != nil {
			undo()
			continue
		}
		w.log = append(w.log, text)
		part, whole, bystanders := plan.RehearseBoth()
		if diff := cmp.Diff(whole, part); diff != "" {
			w.fail("the rehearsals differ (-whole +part):\n%s", diff)
		}
		if bystanders > 0 && len(part.Steps) > 0 {
			shortcuts++
		}
		w.proceed(plan.Changes)
	}
	return shortcuts
}

// A rehearsal without the bystanders has the result of the whole one. ORCH_SEEDS=N tries more seeds.
func TestPartEqualsWhole(t *testing.T) {
	seeds, err := strconv.ParseUint(os.Getenv("ORCH_SEEDS"), 10, 64)
	if err != nil {
		seeds = 10
	}
	var ran, shortcuts atomic.Int64
	t.Cleanup(func() {
		if ran.Load() >= 10 && shortcuts.Load() < 5*ran.Load() {
			t.Errorf("only %d plans of %d seeds had steps and bystanders", shortcuts.Load(), ran.Load())
		}
	})
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			shortcuts.Add(newTown(t, 3, seed).live())
			ran.Add(1)
		})
	}
}

// allocatedBy returns the number and the bytes of the allocations that accept an edit.
func (w *town) allocatedBy(edit change.Edit) (objects, bytes float64) {
	var before, after runtime.MemStats
	w.mustPlan(edit).Consequences() // fills the caches
	runtime.ReadMemStats(&before)
	c := w.mustPlan(edit).Consequences()
	runtime.ReadMemStats(&after)
	if c.Partial || len(c.Steps) != 8 {
		w.t.Fatalf("%d steps, partial: %t", len(c.Steps), c.Partial)
	}
	return float64(after.Mallocs - before.Mallocs), float64(after.TotalAlloc - before.TotalAlloc)
}

// Other stacks and their ended tasks are looked at once, and not in each round of a rehearsal.
func TestCostOfBystanders(t *testing.T) {
	w := newTown(t, 3, 1)
	file := func(version int) string {
		return stack(fmt.Sprintf("web: {image: 'web:%d', deploy: {replicas: 4}}", version))
	}
	w.finish(w.mustPlan(w.deploy("shop", file(1))).Changes)
	update := w.deploy("shop", file(2))
	objects, bytes := w.allocatedBy(update)
	limit := func(what string, tasks int, objectsEach, bytesEach float64) {
		t.Helper()
		o, b := w.allocatedBy(update)
		moreObjects, moreBytes := (o-objects)/float64(tasks), (b-bytes)/float64(tasks)
		if t.Logf("%s: %.2f allocations, %.0f bytes", what, moreObjects, moreBytes); moreObjects > objectsEach || moreBytes > bytesEach {
			t.Errorf("each %s costs %.2f allocations with %.0f bytes", what, moreObjects, moreBytes)
		}
		objects, bytes = o, b
	}

	var others []string
	for i := range 100 {
		others = append(others, fmt.Sprintf("s%d: {image: app, deploy: {replicas: 10}}", i))
	}
	w.finish(w.mustPlan(w.deploy("other", stack(others...))).Changes)
	limit("running task", 1000, 2, 500)

	var history []api.Change
	for _, running := range w.Snapshot.Tasks {
		for i := 0; i < 5 && running.Stack == "other"; i++ {
			ended := *running
			ended.ID, ended.Meta, ended.Desired, ended.Endpoint.State = api.TaskID(w.newID()), api.Meta{}, api.DesiredRemove, api.EndpointGone
			ended.Status = api.TaskStatus{State: api.TaskShutdown, Removed: true}
			history = append(history, api.Change{Task: &ended})
		}
	}
	w.Snapshot = store.After(w.Snapshot, history)
	limit("ended task", len(history), 0.15, 50)
}
