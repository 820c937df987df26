package dataplane

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/safchain/ethtool"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/shell"
)

// explainXDP adds the likely reason why native XDP could not be attached, and what to do.
func explainXDP(dev netlink.Link, err error) error {
	for _, card := range queuesOf(dev) {
		if advice := card.advice(err); advice != "" {
			return fmt.Errorf("%w: %s, or use --datapath auto or tc", err, advice)
		}
	}
	return fmt.Errorf("%w; use --datapath auto or tc", explainDevice(dev, err))
}

// explainDevice adds a reason that lies in the device's type or MTU.
func explainDevice(dev netlink.Link, err error) error {
	const onePage = 3000 // bytes of MTU that fit a buffer with any driver
	name, mtu := dev.Attrs().Name, dev.Attrs().MTU
	switch {
	case dev.Type() == "vlan":
		return fmt.Errorf("%s is a VLAN device, which does not support XDP: %w", name, err)
	case dev.Type() == "bond" && mtu <= onePage:
		return fmt.Errorf("%s is a bond, which supports XDP only from Linux 5.15 on, and not in all modes or with all cards: %w", name, err)
	case mtu <= onePage:
		return err
	case !xdpFrags():
		return fmt.Errorf("%s has an MTU of %d, and this kernel supports XDP only up to about %d (Linux 5.18 supports more): %w", name, mtu, onePage, err)
	}
	return fmt.Errorf("%s has an MTU of %d, and its driver may not support XDP above %d: %w", name, mtu, onePage, err)
}

// cardQueues has the facts by which a driver decides whether a card has enough queues for XDP.
type cardQueues struct {
	name, driver string
	mtu          int
	channels     ethtool.Channels
	cpus         uint32 // possible ones
}

// queuesOf returns the cards of a device, without those that do not tell their queues.
func queuesOf(dev netlink.Link) (all []cardQueues) {
	if dev.Type() == "vlan" { // it refuses XDP without asking its card
		return nil
	}
	tool, err := ethtool.NewEthtool()
	if err != nil {
		return nil
	}
	defer tool.Close()
	cpus, _ := ebpf.PossibleCPU() // the maps could not have been made without it
	cards, _ := cardsOf(dev.Attrs().Index)
	for _, card := range cards {
		if channels, err := tool.GetChannels(card.Attrs().Name); err == nil {
			all = append(all, cardQueues{card.Attrs().Name, driverOf(card), card.Attrs().MTU, channels, uint32(cpus)})
		}
	}
	return all
}

// advice says how to change the card's queues, or returns "" if they are not a reason for the refusal. The kernel
// passes only the number of the driver's error on, so the drivers' rules are repeated here.
func (c cardQueues) advice(refusal error) string {
	switch {
	case c.driver == "ena" && errors.Is(refusal, unix.EINVAL):
		return c.enaAdvice()
	case c.driver == "gve" && errors.Is(refusal, unix.EINVAL):
		return c.gveAdvice()
	case c.driver == "virtio_net" && errors.Is(refusal, unix.ENOMEM):
		// Only before Linux 5.13 does the driver insist on a free queue for each CPU.
		return c.combinedAdvice(c.channels.MaxCombined - min(c.cpus, c.channels.MaxCombined))
	case c.driver == "veth" && errors.Is(refusal, unix.ENOSPC):
		return c.vethAdvice()
	}
	return ""
}

// enaAdvice follows ena_xdp_allowed, whose error is the same for the MTU and for the queues. On EC2, both are too
// high by default.
func (c cardQueues) enaAdvice() string {
	const largestMTU = 3498
	advice := c.combinedAdvice(c.channels.MaxCombined / 2)
	if advice == "" || c.mtu <= largestMTU {
		return advice
	}
	return fmt.Sprintf("%s has an MTU of %d, and its driver may not support XDP above %d. Also, %s", c.name, c.mtu, largestMTU, advice)
}

// gveAdvice follows verify_xdp_configuration: the card must receive on as many queues as it sends on, and leave half
// of its sending queues free.
func (c cardQueues) gveAdvice() string {
	rx, tx := c.channels.RxCount, c.channels.TxCount
	most := min(c.channels.MaxTx/2, c.channels.MaxRx)
	switch {
	case rx == tx && tx <= most:
		return ""
	case most == 0:
		return c.tooFew(c.channels.MaxTx)
	}
	return fmt.Sprintf("%s uses %d receiving and %d sending queues, and XDP needs the same number of both, at most %d: run `ethtool -L %[1]s rx %[4]d tx %[4]d`",
		shell.Word(c.name), rx, tx, most)
}

// vethAdvice follows veth_xdp_set. The other end is usually in another namespace, so its queues are unknown.
func (c cardQueues) vethAdvice() string {
	reason := c.name + " receives on fewer queues than the other end of its pair sends on"
	if c.channels.RxCount < c.channels.MaxRx {
		return fmt.Sprintf("%s: run `ethtool -L %s rx %d`", reason, shell.Word(c.name), c.channels.MaxRx)
	}
	return fmt.Sprintf("%s: run `ethtool -L DEVICE tx %d` for the other end", reason, c.channels.RxCount)
}

// combinedAdvice is for a card that may use at most so many of its combined queues.
func (c cardQueues) combinedAdvice(most uint32) string {
	switch {
	case c.channels.CombinedCount <= most:
		return ""
	case most == 0:
		return c.tooFew(c.channels.MaxCombined)
	}
	return fmt.Sprintf("%s uses %d of its %d queues, and with XDP it may use only %d: run `ethtool -L %[1]s combined %[4]d`",
		shell.Word(c.name), c.channels.CombinedCount, c.channels.MaxCombined, most)
}

func (c cardQueues) tooFew(queues uint32) string {
	return fmt.Sprintf("%s has too few queues to leave some to XDP (%d): give the virtual machine's card more", c.name, queues)
}
