package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// The faults of the network are made in the lab's switch, so that they also hit what the data plane forwards. The
// switch's ports have the names of the nodes.

// Matches of nftables. The first argument is the node, the second has all other nodes.
const (
	inbound    = "iifname { %[2]s } oifname %[1]s"
	outbound   = "iifname %[1]s oifname { %[2]s }"
	fifthInto  = "oifname %[1]s numgen random mod 5 0"
	fifthOutOf = "iifname %[1]s numgen random mod 5 0"
)

func (d *day) cutWire(node string) effect {
	d.must(d.Cut(node))
	return effect{
		seen: func() error { return errors.Join(d.isIn(node, lab.StateCut), d.refuses(d.addr(node, api.MetricsPort))) },
		mend: func() { d.must(d.Heal(node)) },
	}
}

func partition(directions ...string) func(*day, string) effect {
	return func(d *day, node string) effect {
		d.must(d.drop(node, directions...))
		return effect{d.hasDropped, func() { d.must(d.dropNothing()) }}
	}
}

func (d *day) losePackets(node string) effect { return partition(fifthInto, fifthOutOf)(d, node) }

// flap separates a node from the others for about as long as gossip needs to suspect it, again and again.
func (d *day) flap(node string) effect {
	apart, together := 500*time.Millisecond+d.upTo(time.Second), 200*time.Millisecond+d.upTo(time.Second)
	var flaps atomic.Int64
	stop := d.repeat(func(ctx context.Context) error {
		if err := d.drop(node, inbound, outbound); err != nil {
			return err
		}
		if pause(ctx, apart); d.hasDropped() == nil {
			flaps.Add(1)
		}
		defer pause(ctx, together)
		return d.dropNothing()
	})
	seen := func() error {
		if n := flaps.Load(); n < 2 {
			return fmt.Errorf("%d partitions have dropped packets", n)
		}
		return nil
	}
	return effect{seen, stop}
}

// drop makes the switch drop and count the packets that match.
func (d *day) drop(node string, matches ...string) error {
	rules := "table bridge faults {\nchain ports {\ntype filter hook forward priority 0\n"
	for _, match := range matches {
		rules += fmt.Sprintf(match, node, strings.Join(d.names(node), ", ")) + " counter drop\n"
	}
	_, err := d.onSwitch("nft", rules+"}\n}")
	return err
}

func (d *day) dropNothing() error {
	_, err := d.onSwitch("nft", "delete table bridge faults")
	return err
}

var idleCounter = regexp.MustCompile(`counter packets 0 `)

// hasDropped checks that each rule of drop has dropped a packet.
func (d *day) hasDropped() error {
	rules, err := d.onSwitch("nft", "list table bridge faults")
	if err == nil && idleCounter.Match(rules) {
		err = fmt.Errorf("a rule has dropped nothing:\n%s", rules)
	}
	return err
}

// delayPackets delays the packets to a node by up to 150 ms, and loses none. Not every kernel has netem, so the node's
// port gets a low rate, and ballast fills its queue. A high rate then empties the queue. Otherwise the copy of a volume
// or an image would fill it for seconds.
func (d *day) delayPackets(node string) effect {
	const slow, fast = 2_000_000, 1_000_000_000 // bytes a second
	const held, open = 150 * time.Millisecond, 50 * time.Millisecond
	var conn *net.UDPConn
	d.must(d.InClient(func() (err error) {
		conn, err = net.ListenUDP("udp4", nil)
		return err
	}))
	discard, ballast := netip.AddrPortFrom(d.find(node).Addr, 9), make([]byte, 1400)
	stop := d.repeat(func(context.Context) error {
		err := d.limitRate(node, slow)
		for sent := 0; err == nil && sent < portBurst+int(slow*held/time.Second); sent += len(ballast) {
			_, err = conn.WriteToUDPAddrPort(ballast, discard)
		}
		time.Sleep(held)
		defer time.Sleep(open) // also the last time: a queue that is deleted drops its packets
		return errors.Join(err, d.limitRate(node, fast))
	})
	mend := func() {
		stop()
		conn.Close()
		_, err := d.onSwitch("tc", "qdisc", "delete", "dev", node, "root")
		d.must(err)
	}
	return effect{func() error { return d.hasQueued(node, slow/25) }, mend}
}

// portBurst is how many bytes pass a limited port at once.
const portBurst = 128 << 10

// limitRate sets the bytes a second of a node's port. Waiting packets stay in its queue.
func (d *day) limitRate(node string, rate uint64) error {
	return netdev.Do(filepath.Join("/run/netns", d.NamespaceName("sw")), func() error {
		port, err := netlink.LinkByName(node)
		if err != nil {
			return err
		}
		return netlink.QdiscReplace(&netlink.Tbf{
			QdiscAttrs: netlink.QdiscAttrs{LinkIndex: port.Attrs().Index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT},
			Rate:       rate, Buffer: netlink.Xmittime(rate, portBurst), Limit: 16 << 20,
		})
	})
}

// hasQueued checks that some bytes wait at a node's port.
func (d *day) hasQueued(node string, least int) error {
	out, err := d.onSwitch("tc", "-s", "-j", "qdisc", "show", "dev", node, "root")
	if err != nil {
		return err
	}
	var queues []struct{ Backlog int }
	if err := json.Unmarshal(out, &queues); err != nil || len(queues) == 0 || queues[0].Backlog < least {
		return fmt.Errorf("want a backlog of %d bytes: %s", least, out)
	}
	return nil
}

// onSwitch runs a command in the namespace of the lab's switch.
func (d *day) onSwitch(args ...string) ([]byte, error) {
	out, err := exec.Command("ip", append([]string{"netns", "exec", d.NamespaceName("sw")}, args...)...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return out, nil
}
