package reboot

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

const (
	// RunLease is how long a silent run keeps other runs out. No safety depends on it: the next run finds the
	// machine that the silent one has taken, and takes no other before that one is back.
	RunLease = 45 * time.Second
	// RenewEvery is how often a run should renew its lease.
	RenewEvery = RunLease / 5
	// jobMemory is how long a repeated command skips the machines that are done. It is shorter than a day, so that the
	// next night's run takes all.
	jobMemory = 20 * time.Hour
)

// Round is the progress of `orch cluster reboot`. A cluster has one, so all runs take turns with one machine.
type Round struct {
	Run     string     `json:"run,omitempty"` // empty: the last run has ended
	By      api.Author `json:"by"`
	Renewed time.Time  `json:"renewed"`

	Job  string       `json:"job"`
	Done []api.NodeID `json:"done,omitempty"`
	// Lacking has the services that lacked tasks, or were in a crash loop, when the run began, and not because of a turn.
	Lacking []string `json:"lacking,omitempty"`
	Turn    Turn     `json:"turn,omitzero"`
	// Affected has the services that an unfinished turn may have displaced or broken, also after its node was given back.
	Affected []api.ServiceID `json:"affected,omitempty"`
	// HasAffected is false only before Migrate.
	HasAffected bool `json:"hasAffected,omitempty"`
}

// Turn is the machine that a run has taken.
type Turn struct {
	Node api.NodeID `json:"node"`
	Run  string     `json:"run"`            // that has drained the node
	Boot string     `json:"boot,omitempty"` // see api.RebootRequest
}

var rounds = api.RecordKind[Round]{Name: "reboot round"}

const roundID = "cluster"

func (r *Round) hasRun(now time.Time) bool { return r.Run != "" && now.Sub(r.Renewed).Abs() < RunLease }

// RoundFor returns the round as a run would go on with it. It refuses while another run is alive.
func RoundFor(snap *api.Snapshot, run, job string, now time.Time) (*Round, error) {
	r, err := rounds.Get(snap, roundID)
	switch {
	case err != nil:
		return nil, err
	case r == nil:
		return &Round{Job: job, Lacking: brokenServices(snap, now), HasAffected: true}, nil
	case r.Run != run && r.hasRun(now):
		return nil, api.Errorf(api.CodeConflict, "%s runs `orch cluster reboot` already: wait for its end. If that command was killed, try again in %v", r.By, RunLease)
	case r.Job != job, now.Sub(r.Renewed).Abs() > jobMemory:
		r.Job, r.Done, r.Lacking, r.Turn.Boot = job, nil, brokenServices(snap, now), ""
		r.Affected, r.HasAffected = nil, true
	case r.Run != run, r.Run == "":
		r.Lacking = r.excusedAgain(snap, now)
	}
	return r, nil
}

// lackedBefore returns Round.Lacking, if there is a round.
func lackedBefore(snap *api.Snapshot) []string {
	r, _ := rounds.Get(snap, roundID) // the next run reports an unreadable record
	if r == nil {
		return nil
	}
	return r.Lacking
}

// Away returns the node that has its turn, unless that node is back. It returns nil otherwise.
func (r *Round) Away(snap *api.Snapshot) *api.Node {
	if n := snap.Nodes[r.Turn.Node]; n != nil && (n.State != api.NodeReady || PhaseOf(snap, n.ID) != "") {
		return n
	}
	return nil
}

// Harm names a service that has lost tasks since the run began, or in an unfinished turn, or returns "". A patch that breaks a service on one
// machine must not reach the next.
func (r *Round) Harm(snap *api.Snapshot) string {
	for _, name := range lackingServices(snap) {
		if !slices.Contains(r.Lacking, name) {
			return name + " lacks tasks that it had before"
		}
	}
	return ""
}

// Unfinished is the refusal of a run that would take a second machine.
func Unfinished(away *api.Node) error {
	if away.State != api.NodeReady {
		return api.Errorf(api.CodeConflict, "%s has not returned from its reboot: bring it back, or remove it with `orch node rm %s`", away.Hostname, away.ID)
	}
	return api.Errorf(api.CodeConflict, "an earlier `orch cluster reboot` has not finished %s: name that node too, or end its turn with `orch node activate %[1]s`", away.Hostname)
}

// PlanStep returns the changes for a step of a run. With waits, a turn neither begins nor ends.
func PlanStep(snap *api.Snapshot, req *api.RebootRequest, waits bool, by api.Author, now time.Time) (changes []api.Change, _ error) {
	r, err := RoundFor(snap, req.Run, req.Job, now)
	if err != nil {
		return nil, err
	}
	if r.Run != req.Run || now.Sub(r.Renewed).Abs() >= RenewEvery {
		r.Run, r.By, r.Renewed = req.Run, by, now
	}
	r.noteHarm(snap)
	switch req.Step {
	case api.RebootRenew:
	case api.RebootTake:
		if changes, err = r.take(snap, req, waits); err != nil {
			return nil, err
		}
	case api.RebootReturn, api.RebootGiveBack:
		changes = r.release(snap, req, waits)
	case api.RebootPause:
		r.Run = ""
	case api.RebootFinish:
		if away := r.Away(snap); away != nil {
			return nil, Unfinished(away)
		}
		return rounds.Delete(snap, roundID), nil
	default:
		return nil, api.Errorf(api.CodeInvalid, "unknown step of a reboot %q: upgrade all managers", req.Step)
	}
	put, err := rounds.Put(snap, roundID, r)
	return append(changes, put...), err
}

// take gives a node the turn, and drains it.
func (r *Round) take(snap *api.Snapshot, req *api.RebootRequest, waits bool) ([]api.Change, error) {
	n, err := find.Node(snap, string(req.Node))
	if err != nil {
		return nil, err
	}
	hasDrained := r.Turn.Node == n.ID && r.Turn.Run == req.Run
	switch away := r.Away(snap); {
	case away != nil && away != n:
		return nil, Unfinished(away)
	case slices.Contains(r.Done, n.ID):
		return nil, api.Errorf(api.CodeConflict, "another `orch cluster reboot` has finished %s meanwhile", n.Hostname)
	case hasDrained && n.Availability != api.AvailabilityDrain:
		return nil, api.Errorf(api.CodeConflict, "%s is no longer drained, because another command has changed it", n.Hostname)
	case waits, ShutsDown(snap, n.ID):
		return nil, nil
	}
	r.noteDrain(snap, n.ID)
	r.Turn = Turn{Node: n.ID, Run: req.Run, Boot: req.Boot}
	return planAvailability(snap, n, Taken, api.AvailabilityDrain)
}

// release ends the drain of the node that has the turn. A machine that has shut down ends its drain itself.
func (r *Round) release(snap *api.Snapshot, req *api.RebootRequest, waits bool) (changes []api.Change) {
	if r.Turn.Node != req.Node {
		return nil
	}
	if PhaseOf(snap, req.Node) == Taken {
		changes = PlanReturn(snap, req.Node)
	}
	if waits || r.Away(snap.With(changes)) != nil {
		return changes
	}
	if req.Step == api.RebootReturn {
		r.Done = append(r.Done, req.Node)
		r.Affected = nil
	}
	r.Turn = Turn{}
	return changes
}

// Problems returns the node that a run has left drained.
func Problems(snap *api.Snapshot, now time.Time) []api.Problem {
	r, _ := rounds.Get(snap, roundID) // the next run reports an unreadable record
	if r == nil || r.hasRun(now) || PhaseOf(snap, r.Turn.Node) != Taken || !volume.IsReady(snap, r.Turn.Node) {
		return nil
	}
	name := find.Hostname(snap, r.Turn.Node)
	return []api.Problem{{
		Kind: api.KindNode, Name: name, Code: api.ProblemRebootUnfinished,
		Why: fmt.Sprintf("a reboot of the cluster by %s has ended in this node's turn", r.By),
		Do:  fmt.Sprintf("repeat that command, or end the turn with `orch node activate %s`", shell.Word(name)),
	}}
}
