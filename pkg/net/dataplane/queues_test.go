package dataplane_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// A veth refuses XDP if its other end sends on more queues than it receives on. The commands in the errors mend that.
func TestXDPNeedsQueues(t *testing.T) {
	f := newFabric(t, dataplane.ModeTC, 1500)
	if kernelIsBefore(t, 5, 15) {
		t.Skip("a veth tells its queues from Linux 5.15 on")
	}
	s := f.space("queues")
	s.ip("link add card numrxqueues 4 numtxqueues 4 type veth peer name other numrxqueues 8 numtxqueues 8\nlink set card up\n")
	ethtool := func(args string) {
		run(t, "ip", append([]string{"netns", "exec", s.name, "ethtool"}, strings.Fields(args)...)...)
	}
	ethtool("-L card rx 2")
	n := &node{space: s, pins: "/sys/fs/bpf/" + s.name}
	defer n.purge()
	open := func() (err error) {
		n.dp, err = dataplane.Open(dataplane.Config{PinDir: n.pins, Uplink: "card", Mode: dataplane.ModeXDP, MaxFlows: 1024, MaxSessions: 1024})
		return err
	}
	for _, args := range []string{"-L card rx 4", "-L DEVICE tx 4"} {
		said := fmt.Sprint(n.do(open))
		t.Log(said)
		if !strings.Contains(said, "run `ethtool "+args+"`") {
			t.Fatalf("the error does not advise ethtool %s", args)
		}
		ethtool(strings.Replace(args, "DEVICE", "other", 1))
	}
	n.must(open)
}
