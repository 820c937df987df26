package doctor

import (
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// A program that reads a request and sends nothing may serve a long poll, or only listen. It is a
// suspect only if several clients have given up and it has not noticed. Also, either another replica
// has no waiting clients, or the wait is longer than long polls usually are.
const (
	abandonedWarn = 3
	longPoll      = time.Minute
)

type servicePort struct {
	service string
	port    uint16
}

// calmPorts returns the ports on which at least one of the service's tasks lets no client wait.
func calmPorts(answers *api.Answers[api.NodeFacts]) map[servicePort]bool {
	calm := make(map[servicePort]bool)
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			continue
		}
		for _, t := range a.Answer.Tasks {
			for _, p := range t.Ports {
				if p.Unread.Count+p.Waiting.Count+p.Abandoned.Count == 0 {
					calm[servicePort{t.Service, p.Port}] = true
				}
			}
		}
	}
	return calm
}

// tasks finds tasks that clients cannot reach, or that accept connections and do not answer.
func tasks(f *node) []Finding {
	if !f.TasksSeen {
		return []Finding{ok("not tested: the Docker Engine or the managers do not answer, or an older orch runs here")}
	}
	var out []Finding
	for _, t := range f.Tasks {
		for _, addr := range t.Loopback {
			refuses := bad(Warn, "let its program listen on 0.0.0.0, and deploy", "%s refuses the clients of port %d: it listens only on %v", t.Name, addr.Port(), addr.Addr())
			refuses.See = seeNoAnswer
			out = append(out, refuses)
		}
		do := fmt.Sprintf("`orch restart %s` replaces the task; `orch service logs %[1]s` may show why it hangs or is overloaded", shell.Word(t.Name))
		for _, p := range t.Ports {
			switch gone := p.Abandoned; {
			case p.Unread.Count > 0:
				out = append(out, bad(Fail, do, "%s accepts connections on port %d and does not answer: its program has not read from %s, for up to %v",
					t.Name, p.Port, overview.Counted(p.Unread.Count, "connection"), p.Unread.Longest.Round(time.Second)))
			case p.Full:
				out = append(out, bad(Warn, do, "%s does not take new connections on port %d: its accept queue is full", t.Name, p.Port))
			case gone.Count >= abandonedWarn && !p.Sends && (f.calm[servicePort{t.Service, p.Port}] || gone.Longest >= longPoll):
				out = append(out, bad(Warn, do, "%s accepts requests on port %d and seems not to answer: %d clients gave up, and the oldest request is open for %v",
					t.Name, p.Port, gone.Count, gone.Longest.Round(time.Second)))
			}
		}
	}
	if len(out) == 0 {
		out = append(out, ok("no stalled connections in %s", overview.Counted(len(f.Tasks), "task")))
	}
	return out
}
