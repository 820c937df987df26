package netdev

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func iptables(t *testing.T, ns string, rules ...string) string {
	t.Helper()
	var out string
	in(t, ns, func() error {
		for _, rule := range rules {
			b, err := exec.Command("iptables", strings.Fields(rule)...).CombinedOutput()
			if err != nil {
				return fmt.Errorf("iptables %s: %w: %s", rule, err, b)
			}
			out += string(b)
		}
		return nil
	})
	return out
}

// A script stands in for firewalld's program, to show the forms of several versions. tests/firewalls has the real one.
func TestTasksJoinTheEnginesZone(t *testing.T) {
	const add, remove = "--zone=docker --add-interface=orc+\n", "--zone=docker --remove-interface=orc+\n"
	sources := func(verb, zone string) string {
		return fmt.Sprintf("ip saddr %s %[3]s filter_IN_%[4]s; ip6 saddr %[2]s %[3]s filter_IN_%[4]s;", pool, pool6, verb, zone)
	}
	upgrade := fmt.Sprintf("%s--zone=docker --remove-source=%s\n--zone=docker --remove-source=%s\n%s", add, pool, pool6, remove)
	for name, c := range map[string]struct{ chain, rules, calls, poolZone string }{
		"new node":              {"ZONES", `ip saddr 192.0.2.0/24 goto filter_IN_trusted; iifname "orca" goto filter_IN_trusted;`, add + remove, ""},
		"upgrade":               {"ZONES", sources("goto", "docker"), upgrade, ""},
		"upgrade, firewalld 2":  {"POLICIES", "ip saddr 10.128.0.0/10 jump filter_IN_policy_any;" + sources("jump", "docker"), upgrade, ""},
		"the user's own source": {"ZONES", sources("goto", "trusted"), add + remove, "trusted"},
		"the user's own device": {"ZONES", `iifname "orc*" goto filter_IN_trusted;`, "", ""},
		"a wider source":        {"ZONES", "ip saddr 10.128.0.0/9 goto filter_IN_trusted;", add + remove, ""},
		"a wider source of a closed zone": {"ZONES", "ip saddr 10.0.0.0/8 goto filter_IN_internal;",
			fmt.Sprintf("%s--zone=docker --add-source=%s\n%s--zone=docker --remove-source=%[2]s\n", add, pool, remove), "docker"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFabric(t)
			dir, chain := t.TempDir(), "inet firewalld filter_INPUT_"+c.chain
			script := `#!/bin/sh
echo "$@" >> ` + dir + `/calls
case "$2" in
--add-interface=orc+) nft add rule ` + chain + ` iifname '"orc*"' goto filter_IN_docker ;;
--add-source=*) nft insert rule ` + chain + ` ip saddr "${2#*=}" goto filter_IN_docker ;;
--remove-source=*) nft -a list chain ` + chain + ` | sed -n "s|.*saddr ${2#*=} .* handle|delete rule ` + chain + ` handle|p" | nft -f - ;;
esac
`
			if err := errors.Join(os.WriteFile(dir+"/firewall-cmd", []byte(script), 0o700), os.WriteFile(dir+"/calls", nil, 0o600)); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			shell(t, f.node, "nft 'table inet firewalld { chain filter_IN_docker { accept; }; chain filter_IN_trusted { accept; }; chain filter_IN_internal { drop; }; chain filter_IN_policy_any { accept; }; "+
				"chain filter_INPUT_"+c.chain+" { "+c.rules+" }; }'")
			in(t, f.node, func() error { return f.links.Setup() })
			in(t, f.node, func() error {
				if zone := f.links.PoolZone(); zone != c.poolZone {
					t.Errorf("the pool is in the zone %q, want %q", zone, c.poolZone)
				}
				repaired, err := f.links.Repair()
				if len(repaired) > 0 {
					t.Errorf("repaired after Setup: %q", repaired)
				}
				return err
			})
			in(t, f.node, f.links.Purge)
			if calls, err := os.ReadFile(dir + "/calls"); err != nil || string(calls) != c.calls {
				t.Errorf("calls of firewall-cmd: %v\n%swant:\n%s", err, calls, c.calls)
			}
		})
	}
}

func shell(t *testing.T, ns, command string) (out string) {
	t.Helper()
	in(t, ns, func() error {
		b, err := exec.Command("sh", "-c", command).CombinedOutput()
		out = string(b)
		if err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, b)
		}
		return nil
	})
	return out
}
