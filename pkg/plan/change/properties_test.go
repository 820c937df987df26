package change_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// TestRandomCommands gives a cluster random files and commands, while nodes are lost. It holds that no task opens a volume
// for writing while the task that it takes over from has it open. Unlike tests/model, it has anonymous volumes.
// ORCH_SEEDS=N tries more seeds.
func TestRandomCommands(t *testing.T) {
	seeds, err := strconv.ParseUint(os.Getenv("ORCH_SEEDS"), 10, 64)
	if err != nil {
		seeds = 60
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o := &operator{cluster: newCluster(t, 3, seed)}
			o.started = o.checkWriters
			for i := range 4 {
				o.programs = append(o.programs, o.newProgram(i))
			}
			for range 20 {
				o.act()
			}
		})
	}
}

// program is a service of the compose file. It keeps its number and its volume when it is renamed.
type program struct {
	number, renamed, release int

	absent, global, many bool
	replicas, batch      int
	order                api.UpdateOrder
	failure              api.FailureAction
	mount                string
	needs                int // the number of a program; its own: none
	constraint, memory   string
}

func (p *program) name() string { return fmt.Sprintf("p%dv%d", p.number, p.renamed) }

// operator changes a compose file and gives commands.
type operator struct {
	*cluster
	programs []*program
	log      []string
}

func pick[T any](o *operator, list ...T) T { return list[o.rand.IntN(len(list))] }

func (o *operator) newProgram(number int) *program {
	p := &program{number: number, replicas: 1, batch: 1, order: api.StartFirst, failure: api.FailurePause, needs: number, memory: "1M"}
	p.mount, p.many = pick(o, "", "/data", fmt.Sprintf("v%d:/data", number), fmt.Sprintf("v%d:/data", number)), o.rand.IntN(6) == 0
	for range 3 {
		o.edit(p)
	}
	return p
}

// edit changes one thing about a program.
func (o *operator) edit(p *program) {
	pick(o,
		func() { p.release++ }, func() { p.release++ }, func() { p.release++ },
		func() { p.renamed++ },
		func() { p.absent = o.rand.IntN(3) == 0 && p.number > 0 },
		func() { p.global = o.rand.IntN(3) == 0 },
		func() { p.replicas = pick(o, 0, 1, 1, 2, 3, 4) },
		func() { p.batch = pick(o, 0, 1, 2) },
		func() { p.order = pick(o, api.StartFirst, api.StopFirst) },
		func() { p.failure = pick(o, api.FailurePause, api.FailureRollback, api.FailureContinue) },
		func() { p.needs = o.rand.IntN(p.number + 1) },
		func() {
			p.constraint = pick(o, "", "", "node.hostname==n1", "node.hostname!=n2", "node.hostname==nowhere")
		},
		func() { p.memory = pick(o, "1M", "2M", "100G") },
	)()
}

func (o *operator) compose() string {
	var services, volumes strings.Builder
	for _, p := range o.programs {
		fmt.Fprintf(&volumes, "  v%d: {x-orch: {writers: %s}}\n", p.number, map[bool]string{true: "many", false: "one"}[p.many])
		if p.absent {
			continue
		}
		size, needs := fmt.Sprint("replicas: ", p.replicas), ""
		if p.global {
			size = "mode: global"
		}
		if other := o.programs[p.needs]; other != p && !other.absent {
			needs = other.name()
		}
		fmt.Fprintf(&services, "  %s: {image: app, environment: [RELEASE=%d], volumes: [%s], depends_on: [%s], deploy: {%s, placement: {constraints: [%s]}, "+
			"resources: {reservations: {memory: %s}}, update_config: {order: %s, parallelism: %d, failure_action: %s}}}\n",
			p.name(), p.release, p.mount, needs, size, p.constraint, p.memory, p.order, p.batch, p.failure)
	}
	return "services:\n" + services.String() + "volumes:\n" + volumes.String()
}

// command returns a random edit, and describes it.
func (o *operator) command() (change.Edit, string) {
	p, node := pick(o, o.programs...), pick(o, "n1", "n2", "n3")
	name := "shop_" + p.name()
	switch o.rand.IntN(16) {
	case 0:
		n := o.rand.IntN(4)
		return change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{name: n}}}, fmt.Sprintf("scale %s=%d", name, n)
	case 1:
		name += pick(o, "", ".1")
		return change.Restart{RestartRequest: &api.RestartRequest{Names: []string{name}}}, "restart " + name
	case 2:
		return change.Steer{SteerRequest: &api.SteerRequest{Service: name, Action: api.SteerRollback}}, "rollback " + name
	case 3, 4:
		return availability(node, api.AvailabilityDrain), "drain " + node
	case 5, 6, 7:
		return availability(node, api.AvailabilityActive), "activate " + node
	case 8:
		return change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}, "stack rm"
	}
	o.edit(p)
	o.edit(pick(o, o.programs...))
	deploy := o.file(o.compose())
	deploy.Prune = p.mount == "" && o.rand.IntN(2) == 0 || o.rand.IntN(8) > 0
	return deploy, fmt.Sprintf("deploy, prune %t:\n%s", deploy.Prune, o.compose())
}

// act gives one command, or changes the state of a node.
func (o *operator) act() {
	if o.rand.IntN(10) == 0 {
		id, state := pick[api.NodeID](o, "n1", "n2", "n3"), pick(o, api.NodeDown, api.NodeReady, api.NodeReady)
		o.log = append(o.log, fmt.Sprint(id, " is ", state))
		o.changeNode(id, func(n *api.Node) { n.State = state })
		o.proceed()
		return
	}
	edit, text := o.command()
	plan, err := o.plan(edit)
	if err != nil {
		if code := api.CodeOf(err); code == api.CodeInternal {
			o.fail("%s: %v", text, err)
		}
		return
	}
	o.log = append(o.log, text)
	o.commit(plan.Changes...)
	o.proceed()
}

// proceed lets the cluster settle, or sometimes only take a few steps.
func (o *operator) proceed() {
	if o.rand.IntN(4) > 0 {
		o.settle()
		return
	}
	o.log = append(o.log, "(does not wait)")
	for range o.rand.IntN(20) {
		o.step()
	}
}

func (o *operator) fail(format string, args ...any) {
	o.t.Helper()
	o.t.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(o.log, "\n"))
}

// checkWriters fails if a task starts beside one that it takes over from: that of its slot, or of its
// service before it was renamed, removed, or given another mode.
func (o *operator) checkWriters(t *api.Task) {
	if len(t.Spec.Mounts) == 0 {
		return
	}
	volume := t.Spec.Mounts[0].Source
	if svc := o.snap().Services[t.ServiceID]; svc == nil || svc.Spec.AllowsManyWriters(volume) {
		return
	}
	for _, old := range o.running {
		if old.NodeID != t.NodeID || len(old.Spec.Mounts) == 0 || old.Spec.Mounts[0].Source != volume {
			continue
		}
		sameSlot := old.ServiceID == t.ServiceID && old.Slot == t.Slot
		if sameSlot || volume != "" && (old.ServiceID != t.ServiceID || (old.Slot == 0) != (t.Slot == 0)) {
			o.fail("%s starts on %s while %s has the volume %q open", t.Name(), t.NodeID, old.Name(), volume)
		}
	}
}
