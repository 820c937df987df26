package doctor

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestTasks(t *testing.T) {
	some, old := api.Stalled{Count: 3, Longest: 20 * time.Second}, api.Stalled{Count: 3, Longest: 2 * time.Minute}
	for _, tt := range []struct {
		name  string
		port  api.PortFacts
		other *api.PortFacts // of a replica on another node
		level Level
		found string
	}{
		{"frozen", api.PortFacts{Unread: some, Full: true}, nil, Fail, "web.1 accepts connections on port 80 and does not answer: its program has not read from 3 connections, for up to 20s"},
		{"full queue", api.PortFacts{Full: true}, nil, Warn, "web.1 does not take new connections on port 80: its accept queue is full"},
		{"unlike the other replica", api.PortFacts{Abandoned: some}, &api.PortFacts{Port: 80}, Warn,
			"web.1 accepts requests on port 80 and seems not to answer: 3 clients gave up, and the oldest request is open for 20s"},
		{"too long for a long poll", api.PortFacts{Abandoned: old}, nil, Warn,
			"web.1 accepts requests on port 80 and seems not to answer: 3 clients gave up, and the oldest request is open for 2m0s"},
		{"long polls", api.PortFacts{Waiting: old}, &api.PortFacts{Port: 80}, OK, ""},
		{"long polls whose clients left", api.PortFacts{Abandoned: some}, &api.PortFacts{Port: 80, Waiting: some}, OK, ""},
		{"the other replica has another port", api.PortFacts{Abandoned: some}, &api.PortFacts{Port: 81}, OK, ""},
		{"one client left", api.PortFacts{Abandoned: api.Stalled{Count: 1, Longest: time.Hour}}, &api.PortFacts{Port: 80}, OK, ""},
		{"other clients get answers", api.PortFacts{Abandoned: old, Sends: true}, &api.PortFacts{Port: 80}, OK, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			here, there := healthy(), healthy()
			tt.port.Port = 80
			here.Tasks[0].Ports[0] = tt.port
			there.Tasks[0].Service = "another"
			if tt.other != nil {
				there.Tasks = append(there.Tasks, api.TaskFacts{Name: "web.2", Service: "web", Ports: []api.PortFacts{*tt.other}})
			}
			want := []Finding{}
			if tt.level != OK {
				want = append(want, Finding{Node: "n1", Check: "tasks", Level: tt.level, Found: tt.found, See: seeTimeouts,
					Do: "`orch restart web.1` replaces the task; `orch service logs web.1` may show why it hangs or is overloaded"})
			}
			got := faults(t, Evaluate(&api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{{Hostname: "n1", Answer: here}, {Hostname: "n2", Answer: there}}}))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
