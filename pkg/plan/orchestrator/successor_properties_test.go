package orchestrator_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// Whatever a deploy asks of the nodes, no slot that served is left without a serving task, no two tasks
// of a slot write to a volume, and no update hangs. The exception is a rollback that begins after a task
// was told to stop: the previous spec may have no room any more.
func TestDeployLeavesNoSlotEmpty(t *testing.T) {
	for seed := range uint64(500) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			c := sizedCluster(1 + r.IntN(3))
			for range 4 {
				deployAtRandom(t, r, c)
			}
		})
	}
}

func deployAtRandom(t *testing.T, r *rand.Rand, c *cluster) {
	served := c.servedSlots()
	for _, i := range r.Perm(3)[r.IntN(3):] {
		c.service("abc"[i:i+1], func(s *api.ServiceSpec) { drawDemands(r, s, len(c.snap.Nodes)) })
	}
	last := c.snap
	maps.DeleteFunc(served, func(slot serviceSlot, _ bool) bool { return slot.number > last.Services[slot.service].Spec.Replicas })
	settled := c.settleWith(func() {
		checkOneWriter(t, last, c.snap)
		serves := c.servedSlots()
		maps.DeleteFunc(served, func(slot serviceSlot, _ bool) bool {
			return c.snap.Services[slot.service].Update.IsRollback() && !last.Services[slot.service].Update.IsRollback() && !serves[slot]
		})
		last = c.snap
	}, c.slowly())
	if !settled {
		t.Fatal("the cluster does not settle")
	}
	serves := c.servedSlots()
	for slot := range served {
		if svc := c.snap.Services[slot.service]; slot.number <= svc.Spec.Replicas && !serves[slot] {
			t.Fatalf("%v no longer serves: %s", slot, c.listTasks())
		}
	}
	for _, svc := range c.snap.Services {
		if svc.Update.Running() {
			t.Fatalf("the update of %s hangs: %s", svc.ID, c.listTasks())
		}
	}
}

func drawDemands(r *rand.Rand, s *api.ServiceSpec, nodes int) {
	s.Task.Forced += r.IntN(2)
	s.Replicas = 1 + r.IntN(3)
	gibibytes([]int64{0, 1, 1, 2, 2, 3, 4, 5}[r.IntN(8)])(s)
	s.Placement = api.Placement{MaxReplicasPerNode: r.IntN(3)}
	if r.IntN(3) == 0 {
		onHost(fmt.Sprint("host", r.IntN(nodes+1)))(s)
	}
	s.Task.Mounts = nil
	if r.IntN(2) == 0 {
		s.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: s.Name, Target: "/data"}}
	}
	s.Update.Order = []api.UpdateOrder{api.StopFirst, api.StartFirst}[r.IntN(2)]
	s.Update.Parallelism = r.IntN(3)
	s.Update.FailureAction = []api.FailureAction{api.FailurePause, api.FailureContinue, api.FailureRollback}[r.IntN(3)]
	s.Rollback = s.Update
}

type serviceSlot struct {
	service api.ServiceID
	number  int
}

func (c *cluster) servedSlots() map[serviceSlot]bool {
	slots := map[serviceSlot]bool{}
	for _, t := range c.live() {
		if t.Status.State == api.TaskRunning && t.Desired == api.DesiredRun {
			slots[serviceSlot{t.ServiceID, t.Slot}] = true
		}
	}
	return slots
}

func (c *cluster) listTasks() (text string) {
	for _, t := range api.Sorted(c.snap.Tasks) {
		text += fmt.Sprintf("\n%s %s on %s, %d GiB: %s: %s", t.ID, t.Name(), t.NodeID, t.Spec.Reservations.MemoryBytes>>30, t.Status.State, t.Reason)
	}
	return text
}
