package netdev

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// reload replaces the filter table by one without the engine's chains.
func (f *firewalled) reload(t *testing.T, policy string, rules ...string) {
	t.Helper()
	text := fmt.Sprintf("*filter\n:FORWARD %s\n%s\nCOMMIT\n", policy, f.words.Replace(strings.Join(rules, "\n")))
	shell(t, f.node, fmt.Sprintf("printf %%s '%s' | %s-restore", text, f.program))
}

// The policy that the engine has set stays when the admin removes the engine's rules.
func TestTasksGetOutWithoutTheEnginesRules(t *testing.T) {
	eachIPTables(t, func(t *testing.T, f *firewalled) {
		for name, remove := range map[string]func(){
			"flush":  func() { f.change(t, "-F") },
			"reload": func() { f.reload(t, "DROP") },
		} {
			f.restore(t)
			f.repair(t)
			remove()
			if diff := cmp.Diff([]string{"rules in iptables"}, f.repair(t)); diff != "" {
				t.Fatalf("%s: repaired (-want +got):\n%s", name, diff)
			}
			seenAs(t, f.task, netip.AddrPortFrom(f.lan, 8000))
			f.change(t, "-A FORWARD -d LAN REFUSE")
			f.repair(t)
			f.reachesOnlyFar(t, name+", and then the admin's rule")
		}
	})
}

func TestPlacesWithoutTheEnginesJump(t *testing.T) {
	const tasks, replies = "-A FORWARD -s POOL -i orc+ OURS", "-A FORWARD -d POOL -o orc+ OURS"
	const drop, ufw = "-A FORWARD -j DROP", "-A FORWARD -j ufw-after-logging-forward"
	eachIPTables(t, func(t *testing.T, f *firewalled) {
		for name, c := range map[string]struct {
			policy     string
			have, want []string
		}{
			"an open table":      {"ACCEPT", []string{tasks, replies, "-A FORWARD -d LAN -j DROP"}, []string{"-A FORWARD -d LAN -j DROP"}},
			"a final DROP stays": {"DROP", []string{tasks, drop}, []string{drop, tasks, replies}},
			"a log of the rest":  {"DROP", []string{"-A FORWARD -j LOG"}, []string{tasks, replies, "-A FORWARD -j LOG"}},
			"ufw":                {"DROP", []string{":ufw-after-logging-forward -", ufw}, []string{":ufw-after-logging-forward -", tasks, replies, ufw}},
			"the engine starts": {"ACCEPT", []string{":DOCKER -", "-A FORWARD -j DOCKER", tasks, drop},
				[]string{":DOCKER -", "-A FORWARD -j DOCKER", tasks, replies, drop}},
			"the engine is back": {"DROP", []string{":DOCKER-USER -", "-A FORWARD -j DOCKER-USER", tasks, replies},
				[]string{":DOCKER-USER -", "-A FORWARD -j DOCKER-USER", tasks, "-A DOCKER-USER -d POOL -o orc+ OURS"}},
		} {
			f.reload(t, c.policy, c.want...)
			want := shell(t, f.node, f.program+" -S")
			f.reload(t, c.policy, c.have...)
			f.repair(t)
			if diff := cmp.Diff(want, shell(t, f.node, f.program+" -S")); diff != "" {
				t.Errorf("%s (-want +got):\n%s", name, diff)
			}
			if again := f.repair(t); again != nil {
				t.Errorf("%s: repaired %q once more", name, again)
			}
		}
	})
}

// The kernel sends no message about iptables-legacy.
func TestWatchSeesIPTablesLegacy(t *testing.T) {
	if _, err := exec.LookPath("iptables-legacy"); err != nil {
		t.Skip(err) // distributions drop it
	}
	ns := newNS(t)
	in(t, ns, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), lookInterval/2)
		defer cancel()
		looks, errSeen := 0, errors.New("seen")
		err := Watch(ctx, func() error {
			looks++
			if looks > 1 {
				return errSeen
			}
			return exec.Command("iptables-legacy", "-w", "-P", "FORWARD", "DROP").Run()
		})
		if !errors.Is(err, errSeen) {
			return errors.Join(err, errors.New("no look after the change"))
		}
		return nil
	})
}
