package change

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestListsShowWhatIsSet(t *testing.T) {
	spec := api.ServiceSpec{Job: &api.JobSpec{Schedules: []api.Schedule{{Cron: "30 2 * * *"}, {Cron: "@hourly", Queue: true}}}}
	if got, want := specFields(&spec)["triggers.schedule"], "[cron:30 2 * * *] [cron:@hourly queue:true]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
