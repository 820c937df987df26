package netdev

import (
	"fmt"

	"github.com/safchain/ethtool"
)

// Offloads by their names in Linux (`ethtool -k`).
const (
	offloadGRO        = "rx-gro"
	offloadTxChecksum = "tx-checksum-ip-generic"
)

// SetGRO turns a device's generic receive offload on or off, in the calling thread's namespace. A
// veth with GRO uses NAPI, without which it loses the frames that an XDP program redirects to it.
func SetGRO(device string, on bool) error {
	return setOffloads(device, map[string]bool{offloadGRO: on})
}

// SetTaskOffloads sets the offloads of a task's interface, in the calling thread's namespace. The
// interface merges what it receives. It segments tunnels in software, because the eBPF programs can
// put only single packets of a tunnel into VXLAN.
func SetTaskOffloads(device string) error {
	return setOffloads(device, map[string]bool{
		offloadGRO:                true,
		"tx-udp_tnl-segmentation": false, "tx-udp_tnl-csum-segmentation": false,
		"tx-gre-segmentation": false, "tx-gre-csum-segmentation": false,
		"tx-ipxip4-segmentation": false, "tx-ipxip6-segmentation": false,
	})
}

// SetSegmenting makes a veth cut all that it sends into packets of its MTU, as a wire does. Otherwise
// it passes up to 64 KB at once. With GRO, its other end then merges the packets as a card would.
func SetSegmenting(device string) error {
	return setOffloads(device, map[string]bool{
		"tx-tcp-segmentation": false, "tx-tcp6-segmentation": false, "tx-tcp-ecn-segmentation": false,
		"tx-tcp-mangleid-segmentation": false, "tx-udp-segmentation": false, "tx-gso-list": false,
	})
}

// SetTxChecksum turns a device's checksum offload on or off. With it, packets cross a veth without
// their checksum, and an XDP program that forwards them cannot tell.
func SetTxChecksum(device string, on bool) error {
	return setOffloads(device, map[string]bool{offloadTxChecksum: on})
}

// DisableChecksumOffload makes the kernel compute the checksums of all packets that leave through a
// device. This also turns off segmentation offload, which depends on checksum offload.
func DisableChecksumOffload(device string) error {
	tool, err := ethtool.NewEthtool()
	if err != nil {
		return fmt.Errorf("turn off checksum offload of %s: %w", device, err)
	}
	defer tool.Close()
	features, err := tool.FeaturesWithState(device)
	off := make(map[string]bool)
	for _, name := range []string{offloadTxChecksum, "tx-checksum-ipv4", "tx-checksum-ipv6"} {
		if features[name].Active {
			off[name] = false
		}
	}
	if err == nil && len(off) > 0 {
		err = tool.Change(device, off)
	}
	if err != nil {
		return fmt.Errorf("turn off checksum offload of %s: %w", device, err)
	}
	return nil
}

func setOffloads(device string, features map[string]bool) error {
	tool, err := ethtool.NewEthtool()
	if err == nil {
		defer tool.Close()
		err = tool.Change(device, features)
	}
	if err != nil {
		return fmt.Errorf("set the offloads of %s: %w", device, err)
	}
	return nil
}
