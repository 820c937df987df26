package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// The engine of n2 runs in the node's network namespace, with the nftables backend of Engine 29.
func TestEngineWithNFTables(t *testing.T) {
	if os.Getenv("ORCH_EVERY_ENGINE") == "" {
		t.Skip("run make test-engines")
	}
	const node = "n2"
	useEnginesNFT(t)
	own := startEngine(t)
	mustDo(t, own.importProbe(t.Context(), "v1", "v1"))
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC, Lease: time.Minute, Engines: map[string]string{node: own.socket}})
	c.others = []*engine{own.engine}
	isolating := []string{"--bridge", "none", "--iptables=false", "--ip6tables=false", "--ip-forward=false"}
	own.args = slices.DeleteFunc(own.args, func(arg string) bool { return slices.Contains(isolating, arg) })
	own.args = slices.Concat([]string{"nsenter", "--net=" + c.find(node).NetNS}, own.args, []string{"--firewall-backend=nftables", "--ipv6"})
	own.restart(t)
	admin := func(script string) string {
		t.Helper()
		out, err := c.Exec(t.Context(), node, "sh", "-ec", script)
		mustDo(t, err)
		return string(out)
	}
	says(t, admin("nft list tables"), []string{"table ip docker-bridges", "table ip6 docker-bridges", "table ip orch"})
	c.deploy(t, probes, "v1")
	c.settle(t)
	checkPlainContainer(t, c, own, node)

	onNode := &cluster{Lab: c.Lab, engine: own.engine}
	works := func(when string) {
		t.Helper()
		t.Log(when)
		tasks := c.mustServe(t, "probe_echo")
		here := slices.IndexFunc(tasks, func(task api.TaskEntry) bool { return task.NodeName == node })
		if here < 0 {
			t.Fatalf("%s has no task", node)
		}
		onNode.callsOut(t, tasks[here], c.outside(), lab.OutsideAddr.String())
		onNode.callsOut(t, tasks[here], c.outside(), lab.OutsideAddr6.String())
		for _, to := range tasks {
			_, err := onNode.inside(t, tasks[here]).whoami(at(to.Endpoint.Addr.String(), probeTarget))
			mustDo(t, err)
		}
		for _, f := range examineFrom(t, c, node) {
			if f.Level == doctor.Fail && (f.Check == "firewall" || f.Check == "forwarding") {
				t.Errorf("%s: orch doctor finds %+v", when, f)
			}
		}
	}
	requests, start := c.startLoad(t, c.names(), probePort), time.Now()
	works("at first")
	for _, script := range []string{
		"iptables -P FORWARD DROP; ip6tables -P FORWARD DROP", // as the iptables backend leaves them
		"iptables -F; ip6tables -F",
		"nft flush ruleset",
	} {
		admin(script)
		works(script)
	}
	requests.goOn(t)
	requests.end()
	requests.noFailures(t, "while the firewall changes", start)

	admin("sysctl -w net.ipv4.ip_forward=0") // this engine does not turn it on, and does not start without it
	works("after ip_forward was turned off")

	requests, start = c.startLoad(t, c.names(), probePort), time.Now()
	before := c.mustServe(t, "probe_echo")
	own.restart(t)
	await(t, patience, "the engine's tasks are replaced", func() error {
		now, err := c.serving(t.Context(), "n1", "probe_echo")
		if err == nil && (len(now) != len(before) || slices.Equal(taskIDs(now), taskIDs(before))) {
			err = fmt.Errorf("these serve: %v", taskIDs(now))
		}
		return err
	})
	c.settle(t)
	requests.endHealed(t, start)
	c.run(t, "n1", "node", "drain", "n1") // so that n2 has tasks
	c.settle(t)
	works("after the engine's restart")
	checkPlainContainer(t, c, own, node)

	admin("nft 'table inet mine { chain out { type filter hook forward priority 0; tcp dport 443 drop; }; }'")
	namesRule := func(f doctor.Finding) bool { return strings.Contains(f.Found, `"tcp dport 443 drop" in the chain out`) }
	if found := examineFrom(t, c, node); !slices.ContainsFunc(found, namesRule) {
		t.Errorf("orch doctor does not name the admin's rule: %+v", found)
	}
}

// useEnginesNFT gives the nodes the nft of the engine's Debian release, as on a real machine. That of Debian 12 crashes
// on the sets of later versions.
func useEnginesNFT(t *testing.T) {
	t.Helper()
	const script = "#!/bin/sh\nexec nsenter --mount --target $(cat /run/docker.pid) /usr/sbin/nft \"$@\"\n"
	dir := t.TempDir()
	mustDo(t, os.WriteFile(filepath.Join(dir, "nft"), []byte(script), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// checkPlainContainer runs a container on the engine's own bridge. Its port answers, and it reaches the outside and a
// port of orch.
func checkPlainContainer(t *testing.T, c *cluster, e *ownEngine, node string) {
	t.Helper()
	const published = 18400
	port := network.MustParsePort(fmt.Sprint(probeTarget, "/tcp"))
	made, err := e.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config:     &container.Config{Image: probeImage("v1"), ExposedPorts: network.PortSet{port: {}}},
		HostConfig: &container.HostConfig{PortBindings: network.PortMap{port: {{HostPort: fmt.Sprint(published)}}}},
	})
	mustDo(t, err)
	defer e.remove(t.Context(), made.ID)
	_, err = e.ContainerStart(t.Context(), made.ID, client.ContainerStartOptions{})
	mustDo(t, err)
	path, err := e.netns(t.Context(), made.ID)
	mustDo(t, err)
	await(t, patience, "the container's port answers", func() error {
		_, err := c.outside().whoami(c.addr(node, published))
		return err
	})
	for _, to := range c.names() {
		await(t, patience, "the container reaches orch's port on "+to, func() error {
			_, err := vantage{netns: path}.whoami(c.addr(to, probePort))
			return err
		})
	}
}
