package planner

import (
	"fmt"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// labelReturning marks a service in Swarm that still has the constraints of its return.
const labelReturning = "orch.returning"

// ReturnSteps returns the specs that bring a service's tasks back to their nodes, one after the other. Swarm
// knows nothing of a volume's node, so each step adds one slot, and constraints to match. It is empty for a
// service that may run anywhere. nodes are the IDs of all nodes of the Swarm.
func (s *Service) ReturnSteps(nodes []string) (steps []swarm.ServiceSpec) {
	if !s.HasData || s.Spec.Mode.Replicated == nil {
		return nil
	}
	var allowed []string
	for i, at := range s.Slots() {
		allowed = append(allowed, at.SwarmNode)
		step, placement := s.Spec, swarm.Placement{}
		if own := s.Spec.TaskTemplate.Placement; own != nil {
			placement = *own
		}
		placement.Constraints = slices.Clone(placement.Constraints)
		for _, id := range nodes {
			if !slices.Contains(allowed, id) {
				placement.Constraints = append(placement.Constraints, "node.id!="+id)
			}
		}
		step.Labels = map[string]string{labelReturning: "true"}
		maps.Copy(step.Labels, s.Spec.Labels)
		step.TaskTemplate.Placement, step.Mode = &placement, swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(i + 1))}}
		steps = append(steps, step)
	}
	return steps
}

// Precedes reports whether a service is at a step of its return, and next is a later step or its own spec.
func Precedes(now, next *swarm.ServiceSpec) bool {
	return now.Labels[labelReturning] != "" && (next.Labels[labelReturning] == "" || replicasOf(now) < replicasOf(next))
}

// Slots returns the known nodes of a replicated service's slots, in order.
func (s *Service) Slots() (slots []Place) {
	known := slices.Concat(s.Tasks, lists.Map(s.Volumes, func(c *Copy) Place { return c.Place }))
	for slot := 1; slot <= replicasOf(&s.Spec); slot++ {
		if at := slices.IndexFunc(known, func(p Place) bool { return p.Slot == slot }); at >= 0 {
			slots = append(slots, known[at])
		}
	}
	return slots
}

// CheckReturn returns an error if orch has moved a volume, so that Swarm would start on an old copy.
func (m *Move) CheckReturn(volumes []api.VolumeEntry) error {
	var problems []string
	for _, s := range m.Services() {
		for _, c := range s.Volumes {
			for _, v := range volumes {
				switch {
				case v.Name != c.Volume:
				case v.Transfer != "":
					problems = append(problems, fmt.Sprintf("volume %s is being moved or restored: wait, or run `orch volume cancel %[1]s`", shell.Word(v.Name)))
				case v.Mirror != "": // Swarm's tasks could start while the mirror is not mounted, and would not follow it
					problems = append(problems, fmt.Sprintf("volume %s is mirrored, and Swarm needs a plain volume: first run `orch volume unmirror %[1]s`", shell.Word(v.Name)))
				case c.Slot > 0 && (v.State == api.CopyCurrent || v.State == api.CopyLost) && !slices.ContainsFunc(volumes, c.isCurrent):
					problems = append(problems, fmt.Sprintf("volume %s is now on %s, and Swarm would use the old copy on %s: first run `orch volume move %[1]s --node %[3]s`", shell.Word(v.Name), v.Node, shell.Word(c.Hostname)))
				}
			}
		}
	}
	return api.Refuse(api.CodeConflict, lists.Union(problems))
}

func (c Copy) isCurrent(v api.VolumeEntry) bool {
	return v.Name == c.Volume && v.Node == c.Hostname && v.State == api.CopyCurrent
}
