package dataplane_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// The machines of tests/kernels set this variable. They have virtio cards that a switch outside
// joins, one for each node and one for the client.
const cardsVariable = "ORCH_TEST_CARDS"

// Virtual machines are joined by virtio cards, which pass on large packets and packets without
// checksums. Both modes work there, and auto uses TC. A node that ran XDP changes to TC without
// losing a connection.
func TestVirtio(t *testing.T) {
	if os.Getenv(cardsVariable) == "" {
		t.Skip("needs a machine of tests/kernels")
	}
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			c := newCluster(t, mode)
			tests := []clusterTest{
				{"ingress", testIngress},
				{"ingress by ipv6", testIngress6},
				{"east west", testEastWest},
				{"transfers", testTransfers},
				{"too big", testTooBig},
				{"fragments", testFragments},
				{"mode auto", testAutoOnVirtio},
			}
			if mode == dataplane.ModeTC {
				tests = append(tests, []clusterTest{
					{"streams", testStreams},
					{"merged datagrams", testMergedDatagrams},
					{"wrong checksum", testWrongChecksum},
					{"forwarding task", testForwardingTask},
					{"merge device is closed", testMergeDeviceIsClosed},
					{"streams without offloads", testStreamsWithoutOffloads},
				}...)
			}
			c.run(tests)
		})
	}
}

func testAutoOnVirtio(t *testing.T, c *cluster) {
	c.apply(c.backends(1, 2, 3)...)
	open := c.openMany(10)
	for _, n := range c.nodes {
		if n.hasXDP() != (n.mode == dataplane.ModeXDP) {
			t.Errorf("%s by %s: %s", n.name, n.mode, n.dp.Describe())
		}
		n.must(n.dp.Close)
		n.mode = dataplane.ModeAuto
		n.open()
		n.apply(c.plan(n, c.backends(1, 2, 3)...))
		if xdp := n.attached("uplink_xdp", "eth0"); n.hasXDP() || !strings.Contains(xdp.Why, "streams cost more") {
			t.Errorf("%s by auto: %+v", n.name, xdp)
		}
		open.mustAnswer(fmt.Sprint(n.name, " chooses"))
	}
}

// takeCard moves a virtio card of the machine into the namespace, as its eth0. It waits for the
// cards of an earlier cluster, which the kernel returns after their namespaces have ended.
func (f *fabric) takeCard(s *space) {
	f.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		card, err := freeCard()
		if err == nil {
			run(f.t, "ip", "link", "set", card, "mtu", fmt.Sprint(f.mtu), "netns", s.name, "name", "eth0")
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatal(err)
		}
	}
}

// freeCard returns the name of a virtio card in the machine's own namespace.
func freeCard() (string, error) {
	drivers, err := filepath.Glob("/sys/class/net/*/device/driver")
	for _, driver := range drivers {
		if kind, err := os.Readlink(driver); err == nil && filepath.Base(kind) == "virtio_net" {
			return strings.Split(driver, "/")[4], nil
		}
	}
	return "", errors.Join(err, errors.New("the machine has no free virtio card"))
}
