package model

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// madeByNodes are the writing procedures that no command calls itself. The days must reach them all the same.
var madeByNodes = []string{
	api.CallAdmit.Path, api.CallAddToGroup.Path, api.CallDepart.Path, api.CallRenew.Path, api.CallReport.Path,
	api.CallImageStatus.Path, api.CallImageSources.Path, api.CallNodeImages.Path, api.CallRemoveImage.Path, api.FetchImagePath,
	api.CallTakeAddress.Path, api.CallFollowHolder.Path,
	api.CallOpenTask.Path, api.CallRunTask.Path, api.CallTaskAttach.Path,
	api.CallTakeBackup.Path, api.CallStageBackup.Path, api.CallLoadDump.Path, api.CallGrantVolume.Path, api.CallPullVolume.Path,
	api.CallInstallVolumes.Path, api.CallDeleteVolumes.Path, api.ProposeMirrorPath, api.ShutdownPath,
}

// needsEngine is the reason for the procedures of builds.
const needsEngine = "a build needs a real engine"

// withoutOperation has the other writing procedures that no operation names, each with its reason.
var withoutOperation = map[string]string{
	api.CallInit.Path:                "each day begins with it",
	api.CallReplaceCertificates.Path: "the model has no ACME authority",
	api.CallMissingPaths.Path:        "the model has no bind mounts",
	api.CallBuilder.Path:             needsEngine,
	api.CallNodeBuilder.Path:         needsEngine,
	api.CallImageUpload.Path:         needsEngine,
	api.CallImageCommit.Path:         needsEngine,
	api.CallImageBuilt.Path:          needsEngine,
	api.CallClaimImage.Path:          needsEngine,
	api.CallCopyImage.Path:           "only a leader of 0.6.0 calls it",
	api.CallEndBreakIn.Path:          "drills run it",
	api.CallDismiss.Path:             "the node then leaves as by CallLeave; TestRetire of tests/e2e runs it",
}

// drivenProcedures returns the procedures that the operations name.
func drivenProcedures() (paths []string) {
	for _, subject := range subjects() {
		for _, op := range subject.operations {
			paths = append(paths, op.calls...)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// furtherDays is how many more days may be spent on the procedures that the fixed days have not reached.
const furtherDays = 60

// checkServed checks that each driven procedure was answered with success. Each change of the model changes what the
// fixed days do. So further days follow for a rare procedure: those that often draw its operation, if it has one.
func checkServed(t *testing.T, cli CommandLine, sum *tally) {
	driven := drivenProcedures()
	missing := func() []string {
		return slices.DeleteFunc(slices.Concat(driven, madeByNodes), func(path string) bool { return sum.served[path] > 0 })
	}
	for next, days := uint64(fixedSeeds+1), 0; days < furtherDays && len(missing()) > 0; next++ {
		seed, path := next, missing()[days%len(missing())]
		if path == api.CallUnmirror.Path || path == api.ProposeMirrorPath {
			seed += mirrorSeeds
		}
		drawn := slices.DeleteFunc(planDay(seed).steps, func(s plannedStep) bool { return !slices.Contains(s.operation.calls, path) })
		if len(drawn) >= 3 || !slices.Contains(driven, path) {
			t.Logf("a further day, for %s", path)
			search(t, cli, seed, seed, sum)
			days++
		}
	}
	if len(missing()) > 0 {
		t.Errorf("no day has called these procedures with success: %v", missing())
	}
}
