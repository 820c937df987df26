package change

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Loss is a kind of lapse: the KIND in `--accept KIND:NAME`.
type Loss string

// The losses of data and of service.
const (
	LossBackups  Loss = "backups"  // NAME is a volume, which is no longer backed up
	LossMirror   Loss = "mirror"   // NAME is a volume, whose data loses its second copy
	LossEmpty    Loss = "empty"    // NAME is a service, which gets an empty place where it had files
	LossDatabase Loss = "database" // NAME is a service, whose removal also removes its misplaced database
	LossSplit    Loss = "split"    // NAME is a volume, of which a further task gets an empty copy
	LossStale    Loss = "stale"    // NAME is a service, which gets files that a copy has left behind
	LossWriters  Loss = "writers"  // NAME is a volume, to which a second copy of a program begins to write
	LossOutage   Loss = "outage"   // NAME is a service, which keeps only replicas that cannot run
)

// Lapse is an effect of a change that loses or exposes something. The change is refused until the user accepts the lapse
// by its Loss and Name. The leader then sends a notification.
//
// Only a change has lapses, never a state. So one confirmation is enough.
type Lapse struct {
	Loss Loss
	// Name is what the user knows the object by. It has no comma and no space.
	Name string
	// Stack is that of the object, if it has one.
	Stack string
	// Kind and Object name the service, volume or network in a notification. Object defaults to Name.
	Kind   api.Kind
	Object string
	// State and Cause follow the object's name in a notification: "no longer backed up", "no service has the policy".
	State, Cause string
	// Why says what would be lost or exposed, and Do how to avoid that, with the likely cause. Neither ends with a period.
	// The refusal adds the other way on, which is to accept the lapse.
	Why, Do string
}

// ID returns the name by which a user accepts the lapse.
func (l Lapse) ID() api.LapseID { return api.LapseID(string(l.Loss) + ":" + l.Name) }

// String returns the lapse as one line.
func (l Lapse) String() string { return l.Why + ". " + l.Do }

// Lapse records a lapse. Edits and checks call it. Several lapses may have one ID, and are accepted together.
// A run has none: it changes nothing that is deployed, and ends with its command.
func (p *Plan) Lapse(l Lapse) {
	isRun := func(edit Edit) bool { _, is := edit.(Run); return is }
	if slices.ContainsFunc(p.edits, isRun) {
		return
	}
	l.Object = cmp.Or(l.Object, l.Name)
	if !slices.Contains(p.lapses, l) {
		p.lapses = append(p.lapses, l)
	}
}

// Announcer is a feature that tells of a plan's lapses. It adds records that no planner reads, in the same Raft entry.
type Announcer func(*Plan)

// settleLapses finds the lapses that are no feature's concern, and has all lapses announced. The changes are final.
func (p *Plan) settleLapses() error {
	p.findEndedBackups()
	p.findEmptyPlaces()
	p.findRemovedDatabases()
	p.findEmptiedSecrets()
	p.findIgnoredPasswords()
	p.findStrayedNames()
	p.findLostGuards()
	p.findForeseenLapses()
	if len(p.lapses) == 0 {
		return nil
	}
	for _, announce := range p.in.Announcers {
		announce(p)
	}
	return p.checkStrict()
}

// Lapses returns what the plan loses or exposes, whether the user has accepted that or not.
func (p *Plan) Lapses() []Lapse { return p.lapses }

// hasLapse reports whether a service has a lapse of this kind. A warning about the same matter would repeat it.
func (p *Plan) hasLapse(loss Loss, service string) bool {
	return slices.ContainsFunc(p.lapses, func(l Lapse) bool { return l.Loss == loss && l.Name == service })
}

// unaccepted returns the lapses that the user has not named.
func (p *Plan) unaccepted() []Lapse {
	return slices.DeleteFunc(slices.Clone(p.lapses), func(l Lapse) bool { return slices.Contains(p.in.Consent.Accepted, l.ID()) })
}

// Refusal returns the reason not to commit the plan: it has lapses that the user has not accepted. Otherwise it
// returns nil. Make does not fail for that, so that a user can look at the plan first.
func (p *Plan) Refusal() error {
	open := p.unaccepted()
	if len(open) == 0 || p.in.Consent.Unasked {
		return nil
	}
	refusal := api.Errorf(api.CodeConflict, "%s", p.refusalText(open, "If you mean it, confirm it with"))
	return api.NeedsAccept(refusal, lapseIDs(open))
}

// checkStrict refuses a strict deploy that has a lapse, also an accepted one.
func (p *Plan) checkStrict() error {
	if deploy, isDeploy := p.deploy(); !isDeploy || !deploy.Strict {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%s", p.refusalText(p.lapses, "--strict refuses that. If you mean it, deploy once without --strict, and with"))
}

// refusalText lists lapses, and ends with the way to accept them. The flags follow the words of way.
func (p *Plan) refusalText(lapses []Lapse, way string) string {
	lines := []string{"nothing was changed, because this change would lose or expose something:"}
	for _, l := range lapses {
		lines = append(lines, "  - "+l.Why+".", "    "+l.Do+".")
	}
	lines = append(lines, way+" "+acceptFlags(lapses))
	if p.in.Consent.From06 {
		lines = append(lines, api.CannotAccept06)
	}
	return strings.Join(lines, "\n")
}

// lapseIDs returns each ID once.
func lapseIDs(lapses []Lapse) (ids []api.LapseID) {
	for _, l := range lapses {
		if !slices.Contains(ids, l.ID()) {
			ids = append(ids, l.ID())
		}
	}
	return ids
}

// acceptFlags returns the flags that accept lapses, ready to be pasted.
func acceptFlags(lapses []Lapse) string {
	var flags []string
	for _, id := range lapseIDs(lapses) {
		flags = append(flags, "--accept "+shell.Word(id))
	}
	return strings.Join(flags, " ")
}

// deploy returns the plan's deploy or stack rollback.
func (p *Plan) deploy() (Deploy, bool) {
	for _, edit := range p.edits {
		if deploy, is := edit.(Deploy); is {
			return deploy, true
		}
	}
	return Deploy{}, false
}
