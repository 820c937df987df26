package volumecmd

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestTasksOfALostVolumeDoNotStop(t *testing.T) {
	for lost, want := range map[bool]string{
		false: "Tasks of blog_db stop for the last step, and then start on n1.\n",
		true:  "Tasks of blog_db then start on n1.\n",
	} {
		var out strings.Builder
		describe(&out, &api.Transfer{ToName: "n1", Services: []string{"blog_db"}, Volumes: []api.TransferVolume{{Name: "blog_db", From: "n2", Lost: lost}}})
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %q, want the end %q", &out, want)
		}
	}
}

func TestOldMirrorIsNoOldCopy(t *testing.T) {
	var out strings.Builder
	summarize(&out, &api.Transfer{To: "1", ToName: "n1", Volumes: []api.TransferVolume{{Name: "blog_db", From: "2", FromName: "n2", InMirror: true}}})
	if said := out.String(); strings.Contains(said, "--node n2") || !strings.Contains(said, "blog_db_mirror-DATE") {
		t.Error(said)
	}
}
