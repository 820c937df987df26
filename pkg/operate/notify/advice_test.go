package notify

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestAdviceKeepsTheSettings(t *testing.T) {
	const own, slack = "https://hooks.example.com/orch", "https://hooks.slack.com/services/a"
	for _, c := range []struct {
		url      string
		settings api.NotifySettings
		want     string
	}{
		{own, api.NotifySettings{}, ""},
		{slack, api.NotifySettings{}, ""},
		{own, api.NotifySettings{Type: api.NotifySlack}, " --type slack"},
		{own, api.NotifySettings{After: 2 * time.Minute, Deploys: true}, " --after 2m0s --deploys"},
		{own, api.NotifySettings{Type: api.NotifyHeartbeat}, " --heartbeat"},
		{own, api.NotifySettings{Type: api.NotifyHeartbeat, Every: time.Hour}, " --heartbeat --every 1h0m0s"},
	} {
		target, err := targetOf(&api.AddNotifyRequest{Name: "team", URL: c.url, NotifySettings: c.settings})
		if err != nil {
			t.Fatal(err)
		}
		if got, want := replaceCommand("team", target), "orch notify add --replace team"+c.want; got != want {
			t.Errorf("%s with %+v: got %q, want %q", c.url, c.settings, got, want)
		}
	}
}
