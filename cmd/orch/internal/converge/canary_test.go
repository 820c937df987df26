package converge

import (
	"errors"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestWatchOfCanary(t *testing.T) {
	manual, timed := api.Canary{Percent: 10}, api.Canary{Percent: 10, Wait: time.Hour}
	for name, tt := range map[string]struct {
		canary  api.CanaryStatus
		changed bool
		status  api.ServiceStatus
		want    error
		longer  time.Duration
	}{
		"it starts":                {canary: api.CanaryStatus{Canary: manual}, changed: true},
		"it is monitored":          {canary: api.CanaryStatus{Canary: manual, Serves: true}, changed: true, status: api.ServiceStatus{MonitorLeft: time.Second}},
		"it waits for a user":      {canary: api.CanaryStatus{Canary: manual, Serves: true}, changed: true, want: errConverged},
		"it waits for a time":      {canary: api.CanaryStatus{Canary: timed, Serves: true}, changed: true, longer: time.Hour},
		"another command began it": {canary: api.CanaryStatus{Canary: timed, Serves: true}, want: errConverged},
		"a new replica starts":     {canary: api.CanaryStatus{Canary: timed, Serves: true}, status: api.ServiceStatus{Desired: 2, Running: 1}},
	} {
		s := tt.status
		s.Name, s.Canary, s.Update = "web", &tt.canary, &api.UpdateStatus{State: api.UpdateRunning, Canary: true}
		status := &api.StackStatus{Services: []api.ServiceStatus{s}}
		w := &stackWatch{Goal: Goal{Changed: map[string]bool{"web": tt.changed}}, show: func(*api.StackStatus) {}, now: time.Now}
		if err, longer := w.assess(status), w.canaryWait(status); !errors.Is(err, tt.want) || longer != tt.longer {
			t.Errorf("%s: got %v and %v more time, want %v and %v", name, err, longer, tt.want, tt.longer)
		}
	}
}
