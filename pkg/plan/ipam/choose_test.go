package ipam

import (
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestChoosePool(t *testing.T) {
	for _, tt := range []struct {
		name      string
		used      []string
		pool, why string
	}{
		{"nothing", nil, api.DefaultPool, ""},
		{"a home", []string{"192.168.1.0/24", "172.17.0.0/16"}, api.DefaultPool, ""},
		{"Google Cloud, us-central1", []string{"10.128.0.1/32"}, "10.64.0.0/10", "10.128.0.1/32"},
		{"Google Cloud, me-west1", []string{"10.208.0.1/32"}, "10.64.0.0/10", "10.208.0.1/32"},
		{"all of 10.0.0.0/8", []string{"10.0.0.0/8"}, "100.64.0.0/10", "10.0.0.0/8"},
		{"that and Tailscale", []string{"100.101.102.103/32", "10.0.0.0/8"}, "198.18.0.0/15", "10.0.0.0/8"},
		{"everything", []string{"0.0.0.0/1", "128.0.0.0/1"}, "", ""},
	} {
		var used []api.UsedNetwork
		for _, u := range tt.used {
			used = append(used, api.UsedNetwork{Prefix: netip.MustParsePrefix(u), By: u})
		}
		pool, why, err := ChoosePool(used, nil)
		if pool != tt.pool || why != tt.why || (err != nil) != (tt.pool == "") {
			t.Errorf("%s: %q, %q, %v; want %q, %q", tt.name, pool, why, err, tt.pool, tt.why)
		}
	}
}

func TestChoosePoolAvoidsMachines(t *testing.T) {
	var machines []api.UsedNetwork
	for _, step := range []struct{ machine, pool string }{
		{"10.8.0.5", api.DefaultPool},
		{"10.150.3.7", "10.64.0.0/10"},
		{"10.70.0.1", "100.64.0.0/10"},
		{"100.100.100.100", "198.18.0.0/15"},
		{"198.18.0.1", api.DefaultPool}, // no pool is free, and a machine is no reason to refuse
	} {
		machines = append(machines, api.UsedAddr("the machine", netip.MustParseAddr(step.machine)))
		if pool, _, err := ChoosePool(nil, machines); pool != step.pool || err != nil {
			t.Errorf("with %s: %q, %v; want %q", step.machine, pool, err, step.pool)
		}
	}
}
