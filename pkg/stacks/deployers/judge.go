package deployers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// judge collects the reasons to refuse one request or plan.
type judge struct {
	user *api.User
	snap *api.Snapshot

	subject  string          // begins each reason, such as "service shop_web: "
	reasons  []string        // each completes "the user may not"
	missing  []api.Grant     // would remove reasons
	failure  error           // of a lookup
	mounted  []string        // volumes whose origin only the nodes know
	reused   []string        // the same, for tasks that need no grant: see startsAgain
	stackSet map[string]bool // see stacks
	names    *foreignNames   // see foreign
}

func newJudge(user *api.User, snap *api.Snapshot) *judge { return &judge{user: user, snap: snap} }

// about names the service in the following reasons, until done is called.
func (j *judge) about(service string) (done func()) {
	before := j.subject
	j.subject = "service " + service + ": "
	return func() { j.subject = before }
}

// refuse adds a reason that no grant removes.
func (j *judge) refuse(format string, args ...any) {
	if reason := j.subject + fmt.Sprintf(format, args...); !slices.Contains(j.reasons, reason) {
		j.reasons = append(j.reasons, reason)
	}
}

// need adds a reason unless the user has the grant.
func (j *judge) need(g api.Grant, format string, args ...any) {
	if j.user.Scope.Allows(g) {
		return
	}
	j.refuse(format, args...)
	if g.Validate() == nil && !slices.Contains(j.missing, g) {
		j.missing = append(j.missing, g)
	}
}

// privileged is need for a setting that amounts to root on the node.
func (j *judge) privileged(used bool, setting string) {
	if used {
		j.need(api.Grant(api.GrantPrivileged), "set %s", setting)
	}
}

// err returns the refusal, nil if there is no reason.
func (j *judge) err() error {
	if len(j.reasons) == 0 {
		return j.failure
	}
	text := fmt.Sprintf("user %s is limited to the stack %s, and may not:\n  %s", j.user.Name, strings.Join(j.user.Scope.Stacks, ", "), strings.Join(j.reasons, "\n  "))
	if len(j.missing) > 0 {
		text += "\nan admin can grant that: orch user update " + j.user.Name
		for _, g := range j.missing {
			text += " --grant-add " + shell.Word(string(g))
		}
	}
	return api.Errorf(api.CodeDenied, "%s", text)
}
