package agent

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// A service's last task serves new clients until its stop signal is due. Then its runner has the endpoint closed: every
// kernel lets new clients wait for the successor. If something delays the signal after all, the endpoint opens again.

const (
	// closePatience is how long an endpoint stays closed without the stop signal. Its last clients have this time to finish.
	closePatience = 2 * time.Second
	// confirmPatience is how long the stop signal waits for the leader's word that the endpoint is closed.
	confirmPatience = 10 * time.Second
)

// closing is the runner's request to close the endpoint. The zero value is none.
type closing struct {
	asked time.Time
	done  time.Time // when the runner saw that all kernels have it; zero: not yet
}

// closeEndpoint reports whether the stop signal would hurt no new client. If not, it arranges for another step.
func (r *taskRunner) closeEndpoint(t *api.Task) (closed bool) {
	if r.closing.asked.IsZero() {
		if !r.hasLastClients(t) {
			return true
		}
		r.closing.asked = r.agent.Now()
		r.reportClosing(max(t.ClosedRound, r.status.Closing) + 1)
	}
	if r.agent.Now().Sub(r.closing.asked) >= confirmPatience {
		return true
	}
	if closed, confirmed := r.closedFor(t); confirmed && (closed >= closePatience || !r.clients.hasNewcomers()) {
		return true
	}
	r.again = pollInterval
	return false
}

func (r *taskRunner) hasLastClients(t *api.Task) bool {
	if t.Desired != api.DesiredStop { // a lost task gets no clients
		return false
	}
	view := r.agent.View()
	server := view.Tasks[t.EndpointOwner()]
	return server != nil && server.Followed && network.HasLastClients(view, server)
}

// closedFor returns how long all kernels have had the closed endpoint.
func (r *taskRunner) closedFor(t *api.Task) (_ time.Duration, confirmed bool) {
	if r.status.Closing == 0 || t.ClosedRound != r.status.Closing {
		return 0, false
	}
	if r.closing.done.IsZero() {
		r.closing.done = r.agent.Now()
	}
	return r.agent.Now().Sub(r.closing.done), true
}

// isClosedInVain reports whether clients have waited for closePatience, although the task has not got its signal.
func (r *taskRunner) isClosedInVain(t *api.Task) bool {
	closed, _ := r.closedFor(t)
	return closed >= closePatience
}

// serveMeanwhile withdraws the request while something delays the stop signal. A task that listens no more would refuse
// its clients: a hook or an earlier daemon's signal has ended its server, or the server was a sidecar.
func (r *taskRunner) serveMeanwhile(t *api.Task, state api.ContainerState) {
	if closedBySidecar := t.Endpoint.Closed && t.ClosedRound == 0; closedBySidecar {
		r.closeEndpoint(t) // only its own request can be withdrawn
	}
	if r.isClosedInVain(t) && r.listensOnAnyPort(state) {
		r.closing = closing{}
		r.reportClosing(0)
	}
}

func (r *taskRunner) reportClosing(round int) {
	r.status.Closing = round
	r.agent.reports.status(r.id, r.status)
}
