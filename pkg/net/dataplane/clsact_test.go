package dataplane_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// Other programs can remove a clsact filter. Its mark stays, so Repair finds and replaces the
// filter.
func TestFilterRemovedByAnother(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	n := c.nodes[0]
	n.purge()
	n.dp = nil
	for _, mark := range []string{fmt.Sprintf("uplink_tc_%d", c.index(n.space, "eth0")), fmt.Sprintf("task_%d", c.web[0].ifindex)} {
		if err := os.MkdirAll(filepath.Join(n.pins, "links", mark), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	n.open()
	c.apply(c.backends(1)...)
	removed := api.Attachment{How: "none", Why: "another program has removed the filter"}
	for _, f := range []struct {
		device, program string
		remove          []string
	}{
		{"eth0", "uplink_tc", []string{"qdisc", "del", "dev", "eth0", "clsact"}},
		{"orc-web1", "task", []string{"filter", "del", "dev", "orc-web1", "ingress"}},
	} {
		if got := n.attached(f.program, f.device); got.How != "clsact" {
			t.Errorf("before: %+v", got)
		}
		run(t, "tc", append([]string{"-n", n.space.name}, f.remove...)...)
		// Another program's filter is not taken for ours.
		if f.program == "task" {
			run(t, "tc", "-n", n.space.name, "filter", "add", "dev", f.device, "ingress", "pref", "1", "bpf", "bytecode", "1,6 0 0 4294967295", "flowid", "1:1")
		}
		want := removed
		want.Device, want.Program = f.device, f.program
		if got := n.attached(f.program, f.device); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
		for _, want := range [][]string{{f.device}, nil} {
			n.must(func() error {
				devices, err := n.dp.Repair()
				if !slices.Equal(devices, want) {
					t.Errorf("filters repaired on %q, want %q", devices, want)
				}
				return err
			})
		}
		if got := n.attached(f.program, f.device); got.How != "clsact" {
			t.Errorf("after: %+v", got)
		}
	}
	run(t, "tc", "-n", n.space.name, "filter", "del", "dev", "orc-web1", "ingress", "pref", "1") // this filter accepts all packets
	if name, _, err := c.client.who(n.published()); err != nil || name != "web1" {
		t.Errorf("%q: %v; verdicts %v", name, err, nonZero(n))
	}
}

// Containers end at any moment and take their devices with them, even while a filter is being
// removed.
func TestDevicesVanishWhileFiltersAreRemoved(t *testing.T) {
	needFabric(t)
	f := &fabric{t: t, prefix: fmt.Sprintf("dpv-%d", os.Getpid())}
	s := f.space("node")
	for range 40 {
		pins := t.TempDir()
		for i := range 8 {
			dev := fmt.Sprintf("v%d", i)
			s.ip(fmt.Sprintf("link add %s group 7 type veth peer name p%d\n", dev, i))
			run(t, "tc", "-n", s.name, "qdisc", "add", "dev", dev, "clsact")
			run(t, "tc", "-n", s.name, "filter", "add", "dev", dev, "ingress", "protocol", "all", "pref", "111", "handle", "1",
				"bpf", "bytecode", "1,6 0 0 0", "flowid", "1:1")
			if err := os.MkdirAll(filepath.Join(pins, "links", fmt.Sprintf("task_%d", f.index(s, dev))), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		vanished := make(chan error)
		go func() { vanished <- exec.Command("ip", "-n", s.name, "link", "del", "group", "7").Run() }()
		s.must(func() error { return dataplane.Purge(pins) })
		if err := <-vanished; err != nil {
			t.Fatal(err)
		}
	}
}
