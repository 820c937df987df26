package dataplane

import (
	"fmt"
	"testing"

	"github.com/safchain/ethtool"
	"golang.org/x/sys/unix"
)

func TestAdviceForQueues(t *testing.T) {
	combined := func(used, most uint32) ethtool.Channels {
		return ethtool.Channels{CombinedCount: used, MaxCombined: most}
	}
	separate := func(rx, tx, most uint32) ethtool.Channels {
		return ethtool.Channels{RxCount: rx, TxCount: tx, MaxRx: most, MaxTx: most}
	}
	const halve = "eth0 uses 8 of its 8 queues, and with XDP it may use only 4: run `ethtool -L eth0 combined 4`"
	const tooFew = "eth0 has too few queues to leave some to XDP (1): give the virtual machine's card more"
	for _, c := range []struct {
		driver   string
		mtu      int
		channels ethtool.Channels
		refusal  unix.Errno
		want     string
	}{
		{"ena", 1500, combined(8, 8), unix.EINVAL, halve},
		{"ena", 9001, combined(8, 8), unix.EINVAL, "eth0 has an MTU of 9001, and its driver may not support XDP above 3498. Also, " + halve},
		{"ena", 9001, combined(4, 8), unix.EINVAL, ""},
		{"ena", 1500, combined(8, 8), unix.EBUSY, ""},
		{"ena", 1500, combined(1, 1), unix.EINVAL, tooFew},
		{"gve", 1460, separate(4, 4, 4), unix.EINVAL,
			"eth0 uses 4 receiving and 4 sending queues, and XDP needs the same number of both, at most 2: run `ethtool -L eth0 rx 2 tx 2`"},
		{"gve", 1460, separate(4, 2, 4), unix.EINVAL,
			"eth0 uses 4 receiving and 2 sending queues, and XDP needs the same number of both, at most 2: run `ethtool -L eth0 rx 2 tx 2`"},
		{"gve", 1460, separate(2, 2, 4), unix.EINVAL, ""},
		{"gve", 8896, separate(4, 4, 4), unix.EOPNOTSUPP, ""},
		{"gve", 1460, separate(1, 1, 1), unix.EINVAL, tooFew},
		{"virtio_net", 1500, combined(8, 8), unix.ENOMEM, "eth0 uses 8 of its 8 queues, and with XDP it may use only 6: run `ethtool -L eth0 combined 6`"},
		{"virtio_net", 1500, combined(1, 1), unix.ENOMEM, tooFew},
		{"virtio_net", 9000, combined(8, 8), unix.EINVAL, ""},
		{"e1000", 1500, combined(8, 8), unix.EINVAL, ""},
	} {
		card := cardQueues{name: "eth0", driver: c.driver, mtu: c.mtu, channels: c.channels, cpus: 2}
		if got := card.advice(fmt.Errorf("attach: %w", c.refusal)); got != c.want {
			t.Errorf("%s with MTU %d and %+v, after %q:\ngot  %s\nwant %s", c.driver, c.mtu, c.channels, c.refusal, got, c.want)
		}
	}
}
