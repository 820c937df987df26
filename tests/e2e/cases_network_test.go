package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func init() {
	cases = append(cases, userCase{"vpn-sidecar", testSidecar}, userCase{"later-card", testLaterCard})
}

// testSidecar deploys a service in the network of another one, and one in the nodes' network.
func testSidecar(t *testing.T, d *desk) {
	answers := func(what string, from vantage, addr string) {
		t.Helper()
		await(t, patience, what, func() error {
			_, err := from.whoami(addr)
			return err
		})
	}
	d.do(t, nil, "deploy", "sidecar")
	vpn, exporters := d.mustServe(t, "sidecar_vpn")[0], d.mustServe(t, "sidecar_exporter")
	var nodes []string
	for _, e := range exporters {
		answers("the exporter answers on "+e.NodeName, d.outside(), d.addr(e.NodeName, 18322))
		nodes = append(nodes, d.find(e.NodeName).Addr.String())
	}
	slices.Sort(nodes)
	if found := d.resolve(t, vpn, "exporter").Addrs; !slices.Equal(found, nodes) {
		t.Errorf("exporter resolves to %v, want the nodes %v", found, nodes)
	}
	answers("the exporter answers a task", d.inside(t, vpn), at(nodes[0], 18322))
	answers("the sidecar answers at its owner's published port", d.outside(), d.addr("n1", 18320))

	d.do(t, nil, "service", "update", "--force", "sidecar_vpn")
	await(t, patience, "the sidecar has followed", func() error {
		next, err := d.serving(t.Context(), "n1", "sidecar_vpn")
		if err != nil {
			return err
		}
		sidecar, err := d.serving(t.Context(), "n1", "sidecar_downloader")
		if err == nil && (len(next) != 1 || len(sidecar) != 1 || next[0].ID == vpn.ID || sidecar[0].NetworkOf != next[0].ID || sidecar[0].NodeID != next[0].NodeID) {
			err = fmt.Errorf("owner %+v, sidecar %+v", next, sidecar)
		}
		return err
	})
	answers("the sidecar answers again", d.outside(), d.addr("n1", 18320))
}

// testLaterCard publishes a port at an address that no node has yet. The caller's node has no route to that address.
func testLaterCard(t *testing.T, d *desk) {
	const addr, absent = "198.51.100.77", "no node has the address 198.51.100.77"
	onNode := func(commands string) {
		cmd := exec.Command("ip", "-n", d.NamespaceName("n2"), "-batch", "-")
		cmd.Stdin = strings.NewReader(commands)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", commands, err, out)
		}
	}
	d.do(t, []string{absent}, "deploy", "card")
	d.awaitOutput(t, absent, "service", "ls")
	onNode("link add later0 type bridge\naddr add " + addr + "/32 dev later0\nlink set later0 up\n")
	for _, from := range []vantage{d.on("n2"), d.inside(t, d.mustServe(t, "card_caller")[0])} {
		await(t, patience, "the port answers", func() error {
			_, err := from.whoami(at(addr, 18377))
			return err
		})
	}
	d.awaitNoProblem(t, api.ProblemHostIPAbsent)
	onNode("link del later0\n")
	d.awaitOutput(t, absent, "service", "ls")
	d.do(t, nil, "stack", "rm", "card")
}
