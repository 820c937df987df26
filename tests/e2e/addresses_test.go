package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
	"github.com/orch-dev/orch/tests/need"
)

const (
	float4 = "10.201.0.200"
	float6 = "2001:db8:201::200"
)

// addressLab is a cluster whose client uses both floating addresses.
type addressLab struct{ *cluster }

// TestFloatingAddresses takes an IPv4 and an IPv6 address through faults. Some faults must move them, others must not.
// n1 is the only manager, so the quorum is lost with it. A busy machine would cause further moves, so the test
// runs alone.
func TestFloatingAddresses(t *testing.T) {
	need.Quiet(t)
	c := addressLab{newCluster(t, lab.Options{Nodes: 3, Managers: 1, Lease: api.DefaultLease, ElectionTimeout: api.DefaultElectionTimeout})}
	c.deploy(t, probes, "v1")
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"refusals", c.refusals}, {"spread", c.spread}, {"drain", c.drain}, {"host port", c.hostPort}, {"partition", c.partition},
		{"killed daemon and shutdown", c.killAndShutDown},
		{"restart without a quorum", c.restartWithoutQuorum}, {"power cut", c.powerCut}, {"no eligible node", c.noEligibleNode}, {"leave and rm", c.leaveAndRemove},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

func (c addressLab) ip(t *testing.T, member string, args ...string) string {
	t.Helper()
	out, err := c.Exec(t.Context(), member, append([]string{"ip"}, args...)...)
	mustDo(t, err)
	return string(out)
}

// kernels returns the nodes whose kernels have an address.
func (c addressLab) kernels(t *testing.T, addr string) []string {
	return slices.DeleteFunc(c.names(), func(node string) bool { return c.ip(t, node, "addr", "show", "to", addr) == "" })
}

// answers checks that the client reaches a task at an address, through a node.
func (c addressLab) answers(t *testing.T, addr, node string) error {
	if _, err := fetch(c.outside().http(time.Second), "http://"+at(addr, probePort)+"/whoami"); err != nil {
		return err
	}
	mac := strings.Fields(c.ip(t, node, "-brief", "link", "show", "eth0"))[2]
	if entry := c.ip(t, lab.ClientName, "neigh", "show", addr); !strings.Contains(entry, mac) {
		return fmt.Errorf("the client does not send to %s: %s", node, entry)
	}
	return nil
}

// held waits until an address is only on one of these nodes, and answers there. It returns that node.
func (c addressLab) held(t *testing.T, addr string, nodes ...string) (holder string) {
	t.Helper()
	await(t, patience, fmt.Sprintf("one of %v holds %s", nodes, addr), func() error {
		on := c.kernels(t, addr)
		if len(on) != 1 || !slices.Contains(nodes, on[0]) {
			return fmt.Errorf("it is on %v", on)
		}
		holder = on[0]
		return c.answers(t, addr, holder)
	})
	return holder
}

// gather moves both addresses to a node.
func (c addressLab) gather(t *testing.T, node string) {
	t.Helper()
	c.allEligible(t)
	c.moveAddress(t, netip.MustParseAddr(float4), node)
	c.moveAddress(t, netip.MustParseAddr(float6), node)
	c.held(t, float4, node)
	c.held(t, float6, node)
}

func (c addressLab) allEligible(t *testing.T) (entries []api.AddressEntry) {
	t.Helper()
	await(t, patience, "all nodes are eligible", func() (err error) {
		entries, err = list[api.AddressEntry](t.Context(), c.cluster, "n1", "address", "ls")
		for _, e := range entries {
			if len(e.Eligible) != len(c.names()) || len(e.Holders) != 1 || e.Problem != nil {
				return fmt.Errorf("%+v", e)
			}
		}
		return err
	})
	return entries
}

// movesFrom waits until both addresses have left a node. It then ends the fault, and checks that they do not return.
func (c addressLab) movesFrom(t *testing.T, node string, mend func()) {
	t.Helper()
	c.held(t, float4, c.names(node)...)
	c.held(t, float6, c.names(node)...)
	mend()
	for _, e := range c.allEligible(t) {
		if e.Holders[0] == node {
			t.Errorf("%s has moved back to %s", e.Addr, node)
		}
	}
}

func (c addressLab) refusals(t *testing.T) {
	for args, want := range map[string]string{
		"add " + lab.ClientAddr.String():            "another machine has it",
		"add " + lab.Addr6(lab.ClientAddr).String(): "another machine has it",
		"add " + c.Node(2).Addr.String():            "own address of node n2",
		"add " + lab.Addr6(c.Node(2).Addr).String(): "node n2 has it on eth0",
		"add --routed " + lab.ClientAddr.String():   "the gateway answers",
		"add 203.0.113.9":                           "fits no subnet of an eligible node (10.201.0.0/24)",
		"add 10.201.0.255":                          "broadcast address of 10.201.0.0/24",
		"add " + float4 + " --label entrance=true":  "has the label entrance=true",
		"add " + float4 + "/24":                     "without a prefix length",
		"rm " + float4:                              "is not a floating address",
	} {
		out, err := c.Orch(t.Context(), "n1", strings.Fields("address "+args)...)
		if err == nil || !strings.Contains(fmt.Sprint(string(out), err), want) {
			t.Errorf("address %s: %s, %v; want %q", args, out, err, want)
		}
	}
}

func (c addressLab) spread(t *testing.T) {
	c.run(t, "n1", "address", "add", float4)
	c.run(t, "n1", "address", "add", float6)
	c.held(t, float6, c.names(c.held(t, float4, c.names()...))...)
}

func (c addressLab) drain(t *testing.T) {
	c.gather(t, "n2")
	c.run(t, "n1", "node", "update", "--availability", "drain", "n2")
	c.movesFrom(t, "n2", func() { c.run(t, "n1", "node", "activate", "n2") })
}

// Two of the three nodes answer the port.
func (c addressLab) hostPort(t *testing.T) {
	c.deploy(t, "hostport", "v1")
	with := nodesOf(c.mustServe(t, "hostport_web"))
	without := c.names(with...)[0]
	c.moveAddress(t, netip.MustParseAddr(float4), without) // a user's choice
	entries, err := list[api.AddressEntry](t.Context(), c.cluster, "n1", "address", "ls")
	mustDo(t, err)
	says(t, strings.Join(entries[0].Warnings, ""), []string{without + " holds " + float4, "8086/tcp"})

	c.moveAddress(t, netip.MustParseAddr(float4), with[0])
	c.run(t, "n1", "service", "update", "--constraint-add", "node.hostname!="+with[0], "hostport_web")
	c.held(t, float4, c.names(with[0])...)
	await(t, patience, "the port answers", func() error {
		_, err := fetch(c.outside().http(time.Second), "http://"+at(float4, 8086)+"/whoami")
		return err
	})
	c.run(t, "n1", "stack", "rm", "hostport")
}

// The holder's switch port loses the other nodes, but not the client.
func (c addressLab) partition(t *testing.T) {
	c.gather(t, "n2")
	const rules = "table bridge split {\nchain ports {\ntype filter hook forward priority 0\niifname n2 oifname {n1, n3} drop\niifname {n1, n3} oifname n2 drop\n}\n}"
	nft := func(rules string) {
		if out, err := exec.Command("ip", "netns", "exec", c.NamespaceName("sw"), "nft", rules).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	nft(rules)
	for _, addr := range []string{float4, float6} {
		await(t, patience, "the majority serves "+addr, func() error {
			on := c.kernels(t, addr)
			if len(on) != 2 || !slices.Contains(on, "n2") {
				return fmt.Errorf("it is on %v", on)
			}
			return c.answers(t, addr, slices.DeleteFunc(on, func(n string) bool { return n == "n2" })[0])
		})
	}
	nft("delete table bridge split")
	c.movesFrom(t, "n2", func() {})
}

func (c addressLab) killAndShutDown(t *testing.T) {
	c.gather(t, "n2")
	mustDo(t, c.KillDaemon(t.Context(), "n2"))
	c.movesFrom(t, "n2", func() {
		// The next daemon believes that systemd runs it, and that the machine shuts down.
		dir := t.TempDir()
		mustDo(t, os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\necho stopping\nexit 1\n"), 0o755))
		t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
		defer c.Setenv("INVOCATION_ID", "test")()
		mustDo(t, c.Start(t.Context(), "n2"))
	})
	c.gather(t, "n2")
	mustDo(t, c.StopDaemon(t.Context(), "n2"))
	for _, addr := range []string{float4, float6} {
		if on := c.kernels(t, addr); len(on) != 1 || on[0] == "n2" {
			t.Errorf("after the end of n2's daemon, %s is on %v", addr, on)
		}
	}
	mustDo(t, c.Start(t.Context(), "n2"))
}

// The restarted daemon gets no state. It must keep its addresses, and take part in the next election.
func (c addressLab) restartWithoutQuorum(t *testing.T) {
	c.gather(t, "n2")
	before := c.allEligible(t)
	mustDo(t, c.KillDaemon(t.Context(), "n1"))
	mustDo(t, c.StopDaemon(t.Context(), "n2"))
	stopped := time.Now()
	lifetime := func(limit func(seconds int) bool) func() error {
		return func() error {
			if on := c.kernels(t, float4); !slices.Equal(on, []string{"n2"}) {
				t.Fatalf("%v after the stop, the address is on %v", time.Since(stopped), on)
			}
			_, text, _ := strings.Cut(c.ip(t, "n2", "addr", "show", "to", float4), "valid_lft ")
			var seconds int
			if _, err := fmt.Sscanf(text, "%dsec", &seconds); err != nil || !limit(seconds) {
				return fmt.Errorf("the lifetime is %s", text)
			}
			return nil
		}
	}
	grace := int(addressholder.RestartGrace.Seconds())
	await(t, patience, "the address outlasts a normal lifetime", lifetime(func(left int) bool { return left < grace }))
	mustDo(t, c.Start(t.Context(), "n2"))
	await(t, patience, "the new daemon renews the address", lifetime(func(left int) bool { return left <= int(addressholder.Lifetime.Seconds()) }))
	mustDo(t, c.Start(t.Context(), "n1"))
	for i, e := range c.allEligible(t) {
		if e.Holders[0] != "n2" || !e.Since.Equal(before[i].Since) {
			t.Errorf("before the restart: %+v; after: %+v", before[i], e)
		}
	}
}

// The only manager dies, so the address moves without a quorum.
func (c addressLab) powerCut(t *testing.T) {
	c.gather(t, "n1")
	await(t, patience, "a task runs on another node", func() error {
		tasks, err := c.serving(t.Context(), "n1", "probe_echo")
		if err == nil && !slices.ContainsFunc(tasks, func(task api.TaskEntry) bool { return task.NodeName != "n1" }) {
			err = errors.New("none does")
		}
		return err
	})
	mustDo(t, c.Cut("n1"))
	mustDo(t, c.KillDaemon(t.Context(), "n1"))
	took := await(t, patience, "a new connection is answered", func() error {
		_, err := fetch(c.outside().http(100*time.Millisecond), "http://"+at(float4, probePort)+"/whoami")
		return err
	})
	t.Logf("answered after %v", took)
	mustDo(t, c.Kill(t.Context(), "n1"))
	c.movesFrom(t, "n1", func() { mustDo(t, c.Start(t.Context(), "n1")) })
}

func (c addressLab) noEligibleNode(t *testing.T) {
	c.run(t, "n1", "node", "update", "--label-add", "edge=yes", "n3")
	c.run(t, "n1", "address", "add", float6, "--label", "edge=yes")
	c.held(t, float6, "n3")
	c.run(t, "n1", "node", "update", "--label-rm", "edge", "n3")
	await(t, patience, "top shows the problem", func() error {
		out, err := c.Orch(t.Context(), "n1", "top")
		if !strings.Contains(string(out), "no node can hold it") {
			return fmt.Errorf("%s: %v", out, err)
		}
		return nil
	})
	c.run(t, "n1", "address", "rm", float6)
}

func (c addressLab) leaveAndRemove(t *testing.T) {
	routed := "203.0.113.9"
	c.run(t, "n1", "address", "add", routed, "--routed")
	c.moveAddress(t, netip.MustParseAddr(float4), "n2")
	c.run(t, "n2", "leave", "--force", "--abandon-volumes")
	for _, addr := range []string{float4, float6, routed} {
		if on := c.kernels(t, addr); slices.Contains(on, "n2") {
			t.Errorf("after n2 has left, %s is on %v", addr, on)
		}
	}
	c.held(t, float4, "n1", "n3")
	c.ip(t, lab.ClientName, "route", "add", routed, "via", c.find(c.kernels(t, routed)[0]).Addr.String())
	await(t, patience, "the routed address answers", func() error {
		_, err := fetch(c.outside().http(time.Second), "http://"+at(routed, probePort)+"/whoami")
		return err
	})
	c.run(t, "n1", "address", "rm", float4, routed)
	await(t, patience, "no node has an address", func() error {
		if on := append(c.kernels(t, float4), c.kernels(t, routed)...); len(on) > 0 {
			return fmt.Errorf("%v have", on)
		}
		return nil
	})
}
