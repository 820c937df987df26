package netdev

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Most DHCP clients change the device's MTU, and dhcpcd that of the routes.
func TestWatchMTU(t *testing.T) {
	f := newFabric(t)
	changes := []string{"link set up0 mtu 1460", "route replace 192.0.2.0/24 dev up0 proto dhcp mtu 1400"}
	var got []int
	in(t, f.node, func() (err error) {
		ctx, cancel := context.WithTimeout(t.Context(), lookInterval/2)
		defer cancel()
		watchErr := WatchMTU(ctx, "up0", func(mtu int) {
			got = append(got, mtu)
			if len(got) > len(changes) {
				cancel()
				return
			}
			err = errors.Join(err, exec.Command("ip", strings.Fields(changes[len(got)-1])...).Run())
		})
		return errors.Join(err, watchErr)
	})
	if diff := cmp.Diff([]int{1500, 1460, 1400}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	f.attach(t, taskA, newNS(t), addrA)
	if link := ip(t, f.node, "link", "show", DeviceName(taskA)); !strings.Contains(link, "mtu 1350") {
		t.Errorf("a new task has %s, want the MTU 1350", link)
	}
}
