package compose_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestLoadCanary(t *testing.T) {
	for value, want := range map[string]*api.Canary{
		"10%": {Percent: 10}, `"1 %"`: {Percent: 1}, "{share: 99%}": {Percent: 99}, "{share: 5%, wait: 5m}": {Percent: 5, Wait: 5 * time.Minute},
	} {
		got, err := load(t, nil, "services: {web: {image: i, x-orch: {canary: "+value+"}}}")
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got.Services[0].Canary); diff != "" {
			t.Errorf("%s (-want +got):\n%s", value, diff)
		}
	}
	for keys, want := range map[string]string{
		"x-orch: {canary: 10}":                                     "from 1% to 99%",
		"x-orch: {canary: 0%}":                                     "from 1% to 99%",
		"x-orch: {canary: 100%}":                                   "from 1% to 99%",
		"x-orch: {canary: true}":                                   "from 1% to 99%",
		"x-orch: {canary: {wait: 5m}}":                             "needs a share",
		"x-orch: {canary: {share: 5%, wait: soon}}":                "not a duration",
		"x-orch: {canary: {share: 5%, weight: 1}}":                 "weight",
		"x-orch: {canary: 5%, singleton: true}":                    "a singleton cannot",
		"x-orch: {canary: 5%}, deploy: {mode: replicated-job}":     "a job cannot",
		"x-orch: {canary: 5%}, deploy: {endpoint_mode: dnsrr}":     "dnsrr cannot",
		"x-orch: {canary: 5%}, network_mode: host":                 "network_mode cannot",
		"x-orch: {canary: 5%}, ports: [{target: 80, mode: host}] ": "host mode cannot",
	} {
		if _, err := load(t, nil, "services: {web: {image: i, "+keys+"}}"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s:\n%v, want an error that says %q", keys, err, want)
		}
	}
}
