package webpages

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// logKind is what a log shows. It is a parameter of the address.
type logKind string

const (
	showOutput   logKind = ""
	showRequests logKind = "requests" // the access log
	showErrors   logKind = "5xx"      // a part of the access log
)

func (k logKind) access() bool { return k == showRequests || k == showErrors }

// requestLine formats a line of the access log, and reports whether the response was a 5xx. Other lines,
// such as the note that a node is down, stay as they are and count as failures.
func requestLine(line string) (text string, failed bool) {
	var r api.DoorRequest
	if json.Unmarshal([]byte(line), &r) != nil {
		return line, true
	}
	took := max(time.Duration(r.Duration*float64(time.Second)), time.Microsecond)
	text = fmt.Sprintf("%d %s %s%s · %s · %s · %s", r.Status, r.Method, r.Host, r.Path, millis(took), overview.Bytes(r.Bytes), r.Client)
	for _, more := range []string{r.Error, r.UserAgent} {
		if more != "" {
			text += " · " + more
		}
	}
	return text, r.Status >= http.StatusInternalServerError
}

// withRoutes lets clients call the services with routes, in place of the front door.
func withRoutes(calls []api.NetCall, services []api.ServiceEntry) []api.NetCall {
	calls = slices.DeleteFunc(calls, func(c api.NetCall) bool { return c.From == "" && c.Refused == "" && c.To.Host == api.DoorServiceName })
	for i := range services {
		if spec := &services[i].Spec; len(spec.HTTP) > 0 {
			calls = append(calls, api.NetCall{To: api.Target{Host: spec.Name, Ports: api.PortRange{Protocol: "http"}}})
		}
	}
	return calls
}
