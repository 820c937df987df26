package volumecmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

const (
	// stuckPatience is how long a drain waits for mirrors that do not move. Some obstacles end by themselves, such as the
	// doubt after a recovery of the cluster. A second copy on the drained node gets as long to catch up.
	stuckPatience = 20 * time.Second
	// switchPatience covers the time from the end of a fill to the leader's order to switch.
	switchPatience = 3 * time.Second
)

// MirrorWatch follows the mirrors of one drained node.
type MirrorWatch struct {
	Daemon *cli.Daemon
	// IsFinal: the node leaves afterwards. Left then waits until each mirror has two current copies on other nodes.
	IsFinal bool

	copies                           mirrorCopies // of the last look
	stuckSince, staleSince, lastMove time.Time
}

// mirrorCopies are the rows of `orch volume ls` that belong to mirrors.
type mirrorCopies []api.VolumeEntry

func (c mirrorCopies) where(fits func(api.VolumeEntry) bool) mirrorCopies {
	return slices.DeleteFunc(slices.Clone(c), func(v api.VolumeEntry) bool { return !fits(v) })
}

func (c mirrorCopies) on(hostname string) mirrorCopies {
	return c.where(func(v api.VolumeEntry) bool { return v.Node == hostname })
}

func (c mirrorCopies) of(name string) mirrorCopies {
	return c.where(func(v api.VolumeEntry) bool { return v.Name == name })
}

func (c mirrorCopies) primaries() mirrorCopies {
	return c.where(func(v api.VolumeEntry) bool { return v.State == api.CopyCurrent })
}

// seconds returns the second copies on ready nodes.
func (c mirrorCopies) seconds() mirrorCopies {
	return c.where(func(v api.VolumeEntry) bool { return v.State == api.CopyMirror || v.State == api.CopyJoining })
}

func (c mirrorCopies) names() (names []string) {
	for _, v := range c {
		names = append(names, v.Name)
	}
	return names
}

// look reads the copies anew.
func (w *MirrorWatch) look(cmd *cobra.Command, drained *api.Node) error {
	if !drained.Info.MayMirror() {
		return nil
	}
	all, err := cli.Call(cmd, w.Daemon, api.CallVolumes, &api.VolumesRequest{})
	if err != nil {
		return err
	}
	w.copies = mirrorCopies(all.Volumes).where(func(v api.VolumeEntry) bool { return v.Mirror != "" })
	return nil
}

// Moving says for which second copy the node's tasks wait; "" if no primary is on its way to another node.
func (w *MirrorWatch) Moving(cmd *cobra.Command, drained *api.Node) (string, error) {
	if err := w.look(cmd, drained); err != nil {
		return "", err
	}
	primaries := w.copies.on(drained.Hostname).primaries()
	if len(primaries) == 0 {
		return "", nil
	}
	obstacle, err := w.obstacle(cmd, primaries)
	if err != nil {
		return "", err
	}
	if obstacle == "" {
		w.lastMove = time.Now()
	}
	if time.Since(w.lastMove) > switchPatience {
		return "", nil
	}
	return w.progress(primaries), nil
}

// Left says for which mirror a node without tasks waits; "" if for none. It fails if a primary cannot leave.
func (w *MirrorWatch) Left(cmd *cobra.Command, drained *api.Node) (string, error) {
	if err := w.look(cmd, drained); err != nil {
		return "", err
	}
	primaries := w.copies.on(drained.Hostname).primaries()
	if len(primaries) == 0 && w.IsFinal {
		return w.refilling(drained.Hostname)
	}
	if len(primaries) == 0 {
		return w.catchingUp(drained.Hostname), nil
	}
	switch obstacle, err := w.obstacle(cmd, primaries); {
	case err != nil:
		return "", err
	case obstacle == "":
		w.stuckSince = time.Time{}
	case w.stuckSince.IsZero():
		w.stuckSince = time.Now()
	case time.Since(w.stuckSince) > stuckPatience:
		return "", fmt.Errorf("%s is drained, but must keep running: %s", drained.Hostname, obstacle)
	}
	return w.progress(primaries), nil
}

// progress says what keeps the primaries on their node.
func (w *MirrorWatch) progress(primaries mirrorCopies) string {
	for _, v := range primaries {
		if second := w.copies.of(v.Name).seconds(); len(second) > 0 && second[0].State == api.CopyJoining {
			return fmt.Sprintf("%s: the mirror %s leaves when its copy on %s is current (%s)", v.Node, v.Name, second[0].Node, second[0].Mirror)
		}
	}
	return fmt.Sprintf("%s: the mirror %s has not left yet (see `orch why %[1]s`)", shell.Word(primaries[0].Node), primaries[0].Name)
}

// catchingUp names a second copy on the node that is about to be current, or to leave. A reboot would interrupt that.
// It returns "" if there is none, and after stuckPatience.
func (w *MirrorWatch) catchingUp(hostname string) string {
	for _, v := range w.copies.on(hostname).seconds() {
		if primary := w.copies.of(v.Name).primaries(); len(primary) == 0 || primary[0].MirrorAtRest {
			continue
		}
		if w.staleSince.IsZero() {
			w.staleSince = time.Now()
		}
		if time.Since(w.staleSince) < stuckPatience {
			return fmt.Sprintf("%s: waiting for two current copies of the mirror %s", hostname, v.Name)
		}
	}
	return ""
}

// refilling names a mirror that lacks two current copies on other nodes, or returns "". It fails if no such copy is
// being filled. All mirrors count: a node no longer shows a copy that it has just given up.
func (w *MirrorWatch) refilling(hostname string) (string, error) {
	elsewhere := w.copies.where(func(v api.VolumeEntry) bool { return v.Node != hostname })
	lacking := slices.DeleteFunc(w.copies.names(), func(name string) bool {
		current := elsewhere.of(name).where(func(v api.VolumeEntry) bool { return v.State == api.CopyCurrent || v.State == api.CopyMirror })
		return len(current) >= 2
	})
	if len(lacking) == 0 {
		return "", nil
	}
	for _, v := range elsewhere {
		if v.State == api.CopyJoining && v.Problem == "" {
			w.staleSince = time.Time{}
			return fmt.Sprintf("%s: waiting for the new copy of the mirror %s on %s (%s)", hostname, v.Name, v.Node, v.Mirror), nil
		}
	}
	if w.staleSince.IsZero() {
		w.staleSince = time.Now()
	}
	if time.Since(w.staleSince) > stuckPatience {
		return "", fmt.Errorf("%s is drained, but stays in the cluster: the mirror %s gets no two current copies on other nodes. `orch doctor` says why", hostname, lacking[0])
	}
	return fmt.Sprintf("%s: waiting for two current copies of the mirror %s on other nodes", hostname, lacking[0]), nil
}

// obstacle says why the primaries do not move, and what to do; "" if they may be moving.
func (w *MirrorWatch) obstacle(cmd *cobra.Command, primaries mirrorCopies) (string, error) {
	down, err := w.problems(cmd, api.ProblemMirrorDown, primaries.names())
	if err != nil {
		return "", err
	}
	if len(down) > 0 {
		return fmt.Sprintf("the mirror %s cannot leave it: %s. To go on, %s", down[0].Name, down[0].Why, down[0].Do), nil
	}
	for _, v := range primaries {
		if second := w.copies.of(v.Name).seconds(); len(second) == 0 || second[0].Problem != "" {
			return fmt.Sprintf("it has the only current copy of %s: see `orch why %s`", v.Name, shell.Word(v.Node)), nil
		}
	}
	if slices.ContainsFunc(primaries, func(v api.VolumeEntry) bool { return !v.MirrorAtRest }) { // the others may wait for that one
		return "", nil
	}
	nodes, err := cli.Call(cmd, w.Daemon, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return "", err
	}
	name := primaries[0].Name
	second := w.copies.of(name).seconds()[0].Node
	if slices.ContainsFunc(nodes.Nodes, func(n api.NodeEntry) bool { return n.Hostname == second && n.Availability != api.AvailabilityActive }) {
		return fmt.Sprintf("the second copy of the mirror %s is on %s, which takes no tasks. To go on, run `orch node activate %[2]s`", name, shell.Word(second)), nil
	}
	return fmt.Sprintf("the mirror %s stays, because its tasks need a plain volume or the files of a database there, or suit no other node. "+
		"`orch node drain --move-volumes %s` takes plain volumes along", name, shell.Word(primaries[0].Node)), nil
}

// problems returns the problems of some volumes that have a code.
func (w *MirrorWatch) problems(cmd *cobra.Command, code api.ProblemCode, names []string) ([]api.Problem, error) {
	services, err := cli.Call(cmd, w.Daemon, api.CallServices, &api.ServicesRequest{Problems: true})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(services.Problems, func(p api.Problem) bool { return p.Code != code || !slices.Contains(names, p.Name) }), nil
}

// Remains says why a node without tasks does not count as empty, after Left has returned "". summary follows
// "NODE runs no tasks, but", and is "" if the node is empty. details has the leader's account of each volume, with its advice.
func (w *MirrorWatch) Remains(cmd *cobra.Command, hostname string) (summary string, details []string, _ error) {
	kept := w.copies.on(hostname).names()
	single := w.copies.primaries().where(func(v api.VolumeEntry) bool {
		return !slices.ContainsFunc(w.copies.of(v.Name), func(o api.VolumeEntry) bool { return o.State == api.CopyMirror })
	}).names()
	switch {
	case len(kept) > 0:
		summary = "keeps a copy of " + overview.Enumerate(kept, "and")
	case len(single) > 0:
		summary = "there is only one current copy of " + overview.Enumerate(single, "and")
	default:
		return "", nil, nil
	}
	problems, err := w.problems(cmd, api.ProblemMirrorSingle, slices.Concat(kept, single))
	for _, p := range problems {
		details = append(details, fmt.Sprintf("volume %s: %s. To go on, %s", p.Name, p.Why, p.Do))
	}
	return summary, details, err
}
