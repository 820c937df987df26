package netdev

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

// firewalled is a node with a task and the engine's chains, in one kind of iptables and one address family.
type firewalled struct {
	*fabric
	task     string
	program  string
	lan, far netip.Addr
	words    *strings.Replacer
}

// eachIPTables runs a test with iptables-nft and iptables-legacy, for IPv4 and IPv6.
func eachIPTables(t *testing.T, test func(*testing.T, *firewalled)) {
	for _, program := range []string{"iptables-nft", "ip6tables-nft", "iptables-legacy", "ip6tables-legacy"} {
		t.Run(program, func(t *testing.T) {
			f := &firewalled{fabric: newFabric(t), task: newNS(t), program: program, lan: outsideAddr, far: farAddr}
			if _, err := exec.LookPath(program); err != nil {
				t.Skip(err) // distributions drop iptables-legacy
			}
			tasks := pool
			if strings.HasPrefix(program, "ip6") {
				f.lan, f.far, tasks = outsideAddr6, farAddr6, pool6
			}
			f.words = strings.NewReplacer("LAN", f.lan.String(), "FAR", f.far.String(), "POOL", tasks.String(),
				"REFUSE", "-p tcp -j REJECT --reject-with tcp-reset", " OURS", legacyMark)
			f.attach(t, taskA, f.task, addrA)
			listen(t, f.outside, netip.AddrPortFrom(netip.IPv6Unspecified(), 8000))
			test(t, f)
		})
	}
}

// restore replaces the filter table by the engine's chains and these rules.
func (f *firewalled) restore(t *testing.T, rules ...string) {
	t.Helper()
	text := "*filter\n:FORWARD DROP\n:DOCKER-USER -\n-A FORWARD -j DOCKER-USER\n" + f.words.Replace(strings.Join(rules, "\n")) + "\nCOMMIT\n"
	shell(t, f.node, fmt.Sprintf("printf %%s '%s' | %s-restore", text, f.program))
}

func (f *firewalled) change(t *testing.T, rule string) {
	t.Helper()
	shell(t, f.node, f.program+" "+f.words.Replace(rule))
}

func (f *firewalled) repair(t *testing.T) (repaired []string) {
	t.Helper()
	in(t, f.node, func() (err error) {
		repaired, err = f.links.Repair()
		return err
	})
	return repaired
}

// reachesOnlyFar checks that the task gets replies from the far address, and that the LAN is refused.
func (f *firewalled) reachesOnlyFar(t *testing.T, when string) {
	t.Helper()
	seenAs(t, f.task, netip.AddrPortFrom(f.far, 8000))
	err := Do(f.task, func() error {
		conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(f.lan, 8000).String(), patience)
		if err == nil {
			conn.Close()
		}
		return err
	})
	if !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("%s: a call of the LAN: %v, want a refusal\n%s", when, err, shell(t, f.node, f.program+" -S"))
	}
}

func TestAdminsRuleDecides(t *testing.T) {
	eachIPTables(t, func(t *testing.T, f *firewalled) {
		f.restore(t, "-A DOCKER-USER -j RETURN")
		in(t, f.node, f.links.Setup)
		seenAs(t, f.task, netip.AddrPortFrom(f.lan, 8000))
		f.change(t, "-I DOCKER-USER -d LAN REFUSE")
		f.reachesOnlyFar(t, "after the admin's command")
		in(t, f.node, f.links.Setup)
		f.reachesOnlyFar(t, "after the daemon's restart")
		shell(t, f.node, fmt.Sprintf("%s-save | %[1]s-restore", f.program))
		f.reachesOnlyFar(t, "after saving and restoring")

		f.restore(t) // Engine 28 has no final RETURN
		f.repair(t)
		f.change(t, "-A DOCKER-USER -d LAN REFUSE")
		f.reachesOnlyFar(t, "with an appended rule")

		for name, rules := range map[string][]string{
			"a final RETURN":             {"-A DOCKER-USER -d LAN REFUSE", "-A DOCKER-USER -j RETURN"},
			"a RETURN for private pools": {"-A DOCKER-USER -d LAN REFUSE", "-A DOCKER-USER -s POOL -j RETURN", "-A DOCKER-USER -j DROP"},
			"a rule against clients":     {"-A DOCKER-USER -i up0 ! -s LAN -j DROP", "-A DOCKER-USER -d LAN REFUSE"},
			"a list of what is allowed":  {"-A DOCKER-USER -d FAR -j RETURN", "-A DOCKER-USER REFUSE"},
			"a rule of FORWARD":          {"-A FORWARD -d LAN REFUSE", "-A FORWARD -j REJECT"},
			"rules saved with 0.4":       {"-A DOCKER-USER -d POOL -o orc+ OURS", "-A DOCKER-USER -s POOL -i orc+ OURS", "-A DOCKER-USER -d LAN REFUSE"},
			"rules saved with 0.3":       {"-A DOCKER-USER -d POOL OURS", "-A DOCKER-USER -s POOL OURS", "-A DOCKER-USER -d LAN REFUSE"},
		} {
			f.restore(t, rules...)
			f.repair(t)
			f.reachesOnlyFar(t, name)
		}
	})
}

// Our rules take their places between the others, stay there, and leave no trace.
func TestPlacesOfOurRules(t *testing.T) {
	const replies, tasks = "-A DOCKER-USER -d POOL -o orc+ OURS", "-A FORWARD -s POOL -i orc+ OURS"
	eachIPTables(t, func(t *testing.T, f *firewalled) {
		for name, want := range map[string][]string{
			"only the engine": {"-A FORWARD -i docker0 -j ACCEPT", tasks, replies, "-A DOCKER-USER -j RETURN"},
			"a final REJECT":  {"-A FORWARD -d LAN -j DROP", tasks, "-A FORWARD -m limit --limit 1/min -j LOG", `-A FORWARD -m comment --comment "the -j rest" -j REJECT`, replies},
			"a final chain":   {":rest -", tasks, "-A FORWARD -j rest", replies, "-A rest -j LOG", "-A rest -j DROP"},
			"an own chain":    {":own -", "-A FORWARD -j own", tasks, replies, "-A own -d LAN -j DROP", "-A own -j DROP"},
			"ufw": {":ufw-before-forward -", ":ufw-after-logging-forward -", "-A FORWARD -j ufw-before-forward", tasks,
				"-A FORWARD -j ufw-after-logging-forward", replies},
		} {
			list := func() string { return shell(t, f.node, f.program+" -S") }
			f.restore(t, want...)
			whole := list()
			if repaired := f.repair(t); repaired != nil || list() != whole {
				t.Errorf("%s: repaired %q, although all is there:\n%s", name, repaired, list())
			}
			in(t, f.node, f.links.removeAllowForwarding)
			if left := list(); strings.Contains(left, "orc") || strings.Count(left, "\n") != strings.Count(whole, "\n")-2 {
				t.Errorf("%s: after the removal:\n%s", name, left)
			}
			if repaired := f.repair(t); len(repaired) != 1 {
				t.Errorf("%s: repaired %q", name, repaired)
			}
			if diff := cmp.Diff(whole, list()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", name, diff)
			}
		}
	})
}
