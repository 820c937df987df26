package compose_test

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestLoadBalance(t *testing.T) {
	got, err := load(t, nil, "services: {web: {image: i, x-orch: {affinity: client, prefer: local, eject: false, slow_start: 45s}}}")
	if err != nil {
		t.Fatal(err)
	}
	if want := (api.Balance{Affinity: api.AffinityClient, Local: true, KeepOutliers: true, SlowStart: 45 * time.Second}); got.Services[0].Balance != want {
		t.Errorf("%+v, want %+v", got.Services[0].Balance, want)
	}
	if got, err = load(t, nil, "services: {web: {image: i, x-orch: {return: dsr}}}"); err != nil || got.Services[0].Return != api.ReturnDSR {
		t.Errorf("%+v, %v, want return dsr", got, err)
	}
	for text, want := range map[string]time.Duration{"0": 0, "0s": 0, `"0"`: 0, "5s": 5 * time.Second, "2m": 2 * time.Minute} {
		if got, err = load(t, nil, "services: {web: {image: i, x-orch: {client_wait: "+text+"}}}"); err != nil || got.Services[0].Balance.ClientWait.Limit() != want {
			t.Errorf("client_wait %s: %+v, %v", text, got, err)
		}
	}
	for file, want := range map[string]string{
		"services: {web: {image: i, x-orch: {client_wait: 10}}}":  "write for example 10s",
		"services: {web: {image: i, x-orch: {client_wait: -1s}}}": "or 0 to refuse",
		"services: {web: {image: i, x-orch: {client_wait: 5m}}}":  "give at most 2m",
		"services: {web: {image: i, x-orch: {affinity: cookie}}}": "use client",
		"services: {web: {image: i, x-orch: {prefer: remote}}}":   "use local",
		"services: {web: {image: i, x-orch: {slow_start: 2h}}}":   "give at most 1h",
		"services: {web: {image: i, x-orch: {return: nat}}}":      "use tunnel or dsr",
		"services: {web: {image: i, x-orch: {return: }}}":         "use tunnel or dsr",
	} {
		if _, err := load(t, nil, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s:\n%v, want an error that says %q", file, err, want)
		}
	}
}
