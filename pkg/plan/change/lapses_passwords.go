package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// findIgnoredPasswords finds the databases that get a new password in a variable, and keep the old one in their files.
// Rollbacks do not count. A missing variable and an emptied secret have their own lapses.
func (p *Plan) findIgnoredPasswords() {
	for _, next := range p.ChangedIn(taskSpec) {
		old := p.in.Snapshot.Services[next.ID]
		if old == nil || !database.IsServer(&next.Spec) || database.MaySetPasswords(&next.Spec.Task) {
			continue
		}
		lacksVariable := func(l Lapse) bool { return l.Loss == LossPassword && l.Object == next.Spec.Name }
		if p.rollsBack(next) || slices.ContainsFunc(p.lapses, lacksVariable) || !p.keepsDatabase(old, next) {
			continue
		}
		for _, variable := range p.changedPasswords(old, next) {
			p.Lapse(Lapse{
				Loss: LossPassword, Kind: api.KindService, Name: next.Spec.Name, Stack: next.Stack,
				State: "has another password", Cause: "its " + variable + " has changed",
				Why: fmt.Sprintf("service %s gets another %s, but its database keeps the old password, and refuses clients with the new one", next.Spec.Name, variable),
				Do: "Is this the env file of another stack? To change the password, see " + manual.DatabasePassword.String() +
					". If the database has the new password already, confirm the change",
			})
		}
	}
}

// keepsDatabase reports whether a server stays in its directory, and that may have files.
func (p *Plan) keepsDatabase(old, next *api.Service) bool {
	directory, isRelocated := database.RelocatedBySpec(old, next)
	has, known := p.survey.Contents.HasFiles(p.in.Snapshot, directory.From)
	return !isRelocated && (has || !known)
}

// changedPasswords returns the variables in which a server gets one password in place of another. The return to
// a password that was lost for lack of a variable does not count.
func (p *Plan) changedPasswords(old, next *api.Service) (variables []string) {
	product := database.RecognizeService(&next.Spec).Product
	had := product.Passwords(p.in.Snapshot, &old.Spec.Task)
	for i, has := range product.Passwords(p.after, &next.Spec.Task) {
		if had[i].Value == "" || has.Value == "" || had[i].Value == has.Value {
			continue
		}
		if !slices.Contains(passwords.Marks(p.in.Snapshot, next.Stack), passwords.Displaced(has.Value, had[i].Value)) {
			variables = append(variables, has.Variable)
		}
	}
	return variables
}
