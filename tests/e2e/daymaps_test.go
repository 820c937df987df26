package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// mapsEqualState compares each node's pinned maps with the leader's lists, in a settled cluster. It reads the kernel
// without the daemon, and derives the content without the daemon's planner.
func (d *day) mapsEqualState() error {
	want, err := d.wantedMaps()
	if err != nil {
		return err
	}
	for _, n := range d.Nodes() {
		got, err := pinnedMaps(n.PinDir)
		if err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		if diff := cmp.Diff(sorted(want), sorted(got)); diff != "" {
			return fmt.Errorf("%s (-state +kernel):\n%s", n.Name, diff)
		}
	}
	return nil
}

// The lines that describe the entries of maps.
const (
	memberLine   = "member %s"
	endpointLine = "endpoint %s on %s"
	frontendLine = "frontend %s"
	backendLine  = "frontend %s: backend %s on %s"
)

func (d *day) wantedMaps() (lines []string, err error) {
	for _, n := range d.Nodes() {
		lines = append(lines, fmt.Sprintf(memberLine, n.Addr))
	}
	services, err := list[api.ServiceEntry](d.t.Context(), d.cluster, "n1", "service", "ls")
	if err != nil {
		return nil, err
	}
	for _, svc := range services {
		tasks, err := d.serving(d.t.Context(), "n1", svc.Spec.Name)
		if err != nil {
			return nil, err
		}
		for _, task := range tasks {
			lines = append(lines, fmt.Sprintf(endpointLine, task.Endpoint.Addr, d.find(task.NodeName).Addr))
		}
		for frontend, target := range frontendsOf(svc.Service) {
			lines = append(lines, fmt.Sprintf(frontendLine, frontend))
			for _, task := range tasks {
				backend := netip.AddrPortFrom(task.Endpoint.Addr, target)
				lines = append(lines, fmt.Sprintf(backendLine, frontend, backend, d.find(task.NodeName).Addr))
			}
		}
	}
	return lines, nil
}

// frontendsOf returns the target ports of a service's frontends. A virtual IP has none.
func frontendsOf(svc api.Service) map[string]uint16 {
	targets := map[string]uint16{}
	if svc.VIP.IsValid() {
		targets[frontendName(svc.VIP, 0, false)] = 0
	}
	for _, p := range svc.Ports {
		targets[frontendName(netip.IPv4Unspecified(), p.Published, p.Protocol == api.UDP)] = p.Target
	}
	return targets
}

func frontendName(addr netip.Addr, port uint16, udp bool) string {
	name := netip.AddrPortFrom(addr, port).String()
	if udp {
		name += "/udp"
	}
	return name
}

// pinnedMaps describes the entries of the maps that decide where packets go.
func pinnedMaps(dir string) (lines []string, err error) {
	const udp = 17
	members, membersErr := readPinned[uint32, uint32](dir, bpf.OrchMapMembers)
	endpoints, endpointsErr := readPinned[uint32, bpf.OrchEndpoint](dir, bpf.OrchMapEndpoints)
	frontends, frontendsErr := readPinned[bpf.OrchFrontendKey, bpf.OrchFrontend](dir, bpf.OrchMapFrontends)
	backends, backendsErr := readPinned[uint32, bpf.OrchBackend](dir, bpf.OrchMapBackends)
	for addr := range members {
		lines = append(lines, fmt.Sprintf(memberLine, kernelAddr(addr)))
	}
	for addr, e := range endpoints {
		lines = append(lines, fmt.Sprintf(endpointLine, kernelAddr(addr), kernelAddr(e.Node)))
	}
	names := map[uint32]string{}
	for key, f := range frontends {
		names[f.Id] = frontendName(kernelAddr(key.Addr), kernelPort(key.Port), key.Proto == udp)
		lines = append(lines, fmt.Sprintf(frontendLine, names[f.Id]))
	}
	for _, b := range backends {
		if b == (bpf.OrchBackend{}) { // an unused element of the array
			continue
		}
		line := fmt.Sprintf(backendLine, names[b.Frontend], netip.AddrPortFrom(kernelAddr(b.Addr), kernelPort(b.Port)), kernelAddr(b.Node))
		if b.Flags&bpf.OrchBackendFlagsBACKEND_DRAINING != 0 {
			line += ", draining"
		}
		lines = append(lines, line)
	}
	return lines, errors.Join(membersErr, endpointsErr, frontendsErr, backendsErr)
}

// readPinned returns all entries of a map. The name of its pin ends with a hash of the layout.
func readPinned[K comparable, V any](dir, name string) (map[K]V, error) {
	pins, _ := filepath.Glob(filepath.Join(dir, "maps", name+"_*")) // the pattern is valid
	pins = slices.DeleteFunc(pins, func(pin string) bool { return strings.Count(filepath.Base(pin), "_") > 1 })
	if len(pins) != 1 {
		return nil, fmt.Errorf("the map %s has the pins %v", name, pins)
	}
	m, err := ebpf.LoadPinnedMap(pins[0], &ebpf.LoadPinOptions{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer m.Close()
	keys, values := make([]K, m.MaxEntries()), make([]V, m.MaxEntries())
	n, err := m.BatchLookup(new(ebpf.MapBatchCursor), keys, values, nil)
	if err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) { // which marks the end
		return nil, fmt.Errorf("read the map %s: %w", name, err)
	}
	content := map[K]V{}
	for i, key := range keys[:n] {
		content[key] = values[i]
	}
	return content, nil
}

// kernelAddr and kernelPort convert numbers in network byte order.
func kernelAddr(n uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, n)))
}

func kernelPort(n uint16) uint16 {
	return binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, n))
}
