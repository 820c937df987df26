package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// WithProblems adds a finding for each problem that `orch top` and the page call broken. It leaves out
// a node's problem if the node's own check has found the same fault.
func WithProblems(findings []Finding, problems []overview.Problem) []Finding {
	all := slices.Clone(findings)
	for _, p := range problems {
		f := FindingOf(p)
		same := func(o Finding) bool { // the check may know more about why a node is down
			return o.Node == f.Node && o.Check == f.Check && o.Level != OK && (o.See == f.See || p.Cause == overview.CauseNode)
		}
		at := slices.IndexFunc(findings, same)
		if p.Kind == api.KindNode && at >= 0 {
			all[at].Code = p.Code
			if p.Do != "" && all[at].See == f.See { // the leader knows more
				all[at].Found, all[at].Do = all[at].Found+"; "+p.Why, p.Do
			}
		} else {
			all = append(all, f)
		}
	}
	return all
}

// sections has the codes with a section of their own in the manual.
var sections = map[api.ProblemCode]string{
	api.ProblemFailsClients: seeErrors, api.ProblemReplicaEjected: seeEjected, api.ProblemPathBroken: seePath, api.ProblemTableFull: seeTable,
	api.ProblemRebootUnfinished: seeReboot, api.ProblemNetworkFailed: seePlan, api.ProblemRoute: seeErrors,
	api.ProblemNotReplaced: seeHostName,
	api.ProblemBreakInOpen: seeBreakIn,

	api.ProblemBackupFailed: seeBackup, api.ProblemBackupOverdue: seeBackup, api.ProblemVerifyFailed: seeBackup,
	api.ProblemStateNotSaved: seeBackup, api.ProblemNotPruned: seeBackup, api.ProblemBackupEmpty: seeBackup,
	api.ProblemBackupsMissing: seeBackup,

	api.ProblemMirrorDown: seeMirror, api.ProblemMirrorSingle: seeMirror, api.ProblemMirrorDiffered: seeMirror,
	api.ProblemMirrorNoImage: seeMirror, api.ProblemVolumeFilling: seeMirror,
}

// FindingOf returns the finding of any problem. Known causes get their own advice.
func FindingOf(p overview.Problem) Finding {
	f := Finding{Node: Cluster, Check: string(p.Cause), Code: p.Code, Level: Fail, See: seeTask, Found: fmt.Sprintf("%s %s: %s", p.Name, p.State, p.Why)}
	if p.Kind == api.KindNode {
		f.Node, f.Found = p.Name, p.State+": "+p.Why
	}
	do := fmt.Sprintf("`orch why %s` explains it", shell.Word(p.Name))
	switch p.Cause {
	case overview.CauseQuorum:
		do, f.See = "restore the quorum; the leader then starts the missing tasks", seeNoLeader
	case overview.CauseNode:
		do, f.See = unanswered(p.Name, "").Do, seeDown
	case overview.CauseChanges:
		do, f.See = "`journalctl -u orch` on "+p.Name+" says why; unless it is still receiving the state over a slow link, run `systemctl restart orch` there", seeBehind
	case overview.CauseEngine:
		do, f.See = "`systemctl restart docker` on "+p.Name+", which stops its containers", seeEngine
	case overview.CauseDisk:
		do, f.See, f.Level = "`docker system df` on "+p.Name+" shows what takes the space; `docker builder prune` frees some", seeDiskFull, Warn
	case overview.CauseVolume, overview.CauseCluster:
		f.See = seeSymptoms
	case overview.CauseNotify:
		f.See = seeNotify
	case overview.CauseAddress:
		f.See = seeAddress
	case overview.CauseService:
		do = overview.Investigate(p.Name)
	}
	f.See = cmp.Or(sections[p.Code], f.See)
	if p.Serves {
		f.Level = Warn
	}
	f.Do = cmp.Or(p.Do, do)
	return f
}

// room checks the free space of a node's disks, also where no manager can be asked.
func room(f *node) []Finding {
	if p, full := overview.FullDisk(f.name, f.Disks); full {
		return []Finding{FindingOf(p)}
	}
	return nil
}
