package taskcmd

import (
	"bytes"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
)

// A list of tasks fits 80 columns, also with long names. The end of a name stays, because it has
// the slot.
func TestTasksFitTheTerminal(t *testing.T) {
	started := time.Now().Add(-13 * time.Minute)
	task := func(service, note string, state api.TaskState) api.TaskEntry {
		return api.TaskEntry{NodeName: "worker-17.eu-central.example.com", Task: api.Task{
			ID: "0f8fad5bd9cb469fa165700x", ServiceName: service, Slot: 12, Desired: api.DesiredRun,
			Spec:   api.TaskSpec{Image: "registry.example.com/team/application-server:2026.12.1"},
			Status: api.TaskStatus{State: state, At: started, Message: note},
		}}
	}
	short := api.TaskEntry{NodeName: "n1", Task: api.Task{ID: "0f8fad5bd9cb469fa165700x", ServiceName: "blog_web", Slot: 1, Desired: api.DesiredRun,
		Spec: api.TaskSpec{Image: "web:1"}, Status: api.TaskStatus{State: api.TaskRunning, At: started}}}
	for name, tt := range map[string]struct {
		tasks []api.TaskEntry
		want  string
	}{
		"short": {[]api.TaskEntry{short}, `
ID             NAME         IMAGE   NODE   DESIRED   STATE         NOTE
0f8fad5bd9cb   blog_web.1   web:1   n1     run       running 13m
`},
		"long": {[]api.TaskEntry{task("customer-portal_application-server", "", api.TaskRunning)}, `
ID             NAME               IMAGE            NODE              STATE
0f8fad5bd9cb   customer…rver.12   registr…6.12.1   worker-17.eu-c…   running 13m
`},
		"failed": {[]api.TaskEntry{task("customer-portal_application-server", "exited with code 1: the database does not answer", api.TaskPreparing)}, `
NAME                NODE                STATE           NOTE
customer…erver.12   worker-17.eu-cen…   preparing 13m   exited with code 1: the…
`},
	} {
		var out bytes.Buffer
		if err := taskTable(new(false)).PrintWithin(&out, &table.Flags{}, tt.tasks, 80); err != nil {
			t.Fatal(err)
		}
		got := "\n"
		for line := range strings.Lines(out.String()) {
			line = strings.TrimRight(line, " \n")
			got += line + "\n"
			if n := utf8.RuneCountInString(line); n > 80 {
				t.Errorf("%s: %d columns: %s", name, n, line)
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
