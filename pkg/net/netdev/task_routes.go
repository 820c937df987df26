package netdev

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// hostEnd is the device by which the node reaches a task.
type hostEnd struct {
	index int
	addrs []netip.Addr // the task's, IPv4 first
}

// addRoutes leads a task's addresses to its device, and notes that for repairRoutes.
func (l *Links) addRoutes(end hostEnd) error {
	l.endsMu.Lock()
	defer l.endsMu.Unlock()
	if err := takeOver(end.index, end.addrs[0]); err != nil {
		return err
	}
	l.ends[end.addrs[0]] = end
	return end.route(l.ownAddr())
}

// route sets the routes and neighbour entries. source is the node's address, or nil.
func (e hostEnd) route(source net.IP) error {
	for _, addr := range e.addrs {
		for _, route := range routesToTask(e.index, addr, source) {
			if err := netlink.RouteReplace(&route); err != nil {
				return fmt.Errorf("set route to %s: %w", addr, err)
			}
		}
		if err := netlink.NeighSet(neighbour(e.index, addr, e.addrs[0])); err != nil {
			return fmt.Errorf("set neighbour %s: %w", addr, err)
		}
	}
	return nil
}

// routesToTask returns two routes for IPv4. The kernel deletes the first one when the node loses the source address,
// as for a moment when a DHCP client restarts. The second one has no source, and stays.
func routesToTask(index int, addr netip.Addr, source net.IP) []netlink.Route {
	if addr.Is6() {
		return []netlink.Route{{LinkIndex: index, Dst: single(addr)}}
	}
	return []netlink.Route{
		{LinkIndex: index, Dst: single(addr), Scope: netlink.SCOPE_LINK, Src: source},
		{LinkIndex: index, Dst: single(addr), Scope: netlink.SCOPE_LINK, Priority: 1},
	}
}

// repairRoutes restores what addRoutes has set. A network manager that configures a task's device removes it.
func (l *Links) repairRoutes() (missing bool, err error) {
	l.endsMu.Lock()
	defer l.endsMu.Unlock()
	links, err := dump(netlink.LinkList)
	if err != nil {
		return false, fmt.Errorf("list links: %w", err)
	}
	isUp := make(map[int]bool) // has only our devices
	for _, link := range links {
		if _, ours := l.taskOf(link); ours {
			isUp[link.Attrs().Index] = link.Attrs().Flags&net.FlagUp != 0
		}
	}
	neighbours, err := permanentNeighbours()
	if err != nil {
		return false, err
	}
	for index := range isUp {
		for _, addr := range neighbours[index] {
			if _, known := l.ends[addr]; !known { // from the previous daemon
				l.ends[addr] = hostEnd{index, []netip.Addr{addr}}
			}
		}
	}
	source := l.ownAddr()
	for addr, end := range l.ends {
		up, exists := isUp[end.index]
		if !exists {
			delete(l.ends, addr)
		}
		isWhole := slices.Contains(neighbours[end.index], addr) && hasRoute(end.index, addr, source)
		if !up || isWhole {
			continue
		}
		if routeErr := end.route(source); !errors.Is(routeErr, unix.ENODEV) { // the task may have ended
			missing, err = true, errors.Join(err, routeErr)
		}
	}
	return missing, err
}

// permanentNeighbours returns the IPv4 addresses with permanent entries, by device.
func permanentNeighbours() (map[int][]netip.Addr, error) {
	neighbours, err := dump(func() ([]netlink.Neigh, error) { return netlink.NeighList(0, unix.AF_INET) })
	if err != nil {
		return nil, fmt.Errorf("list neighbours: %w", err)
	}
	addrs := make(map[int][]netip.Addr)
	for _, n := range neighbours {
		if addr, ok := netip.AddrFromSlice(n.IP); ok && n.State == netlink.NUD_PERMANENT {
			addrs[n.LinkIndex] = append(addrs[n.LinkIndex], addr.Unmap())
		}
	}
	return addrs, nil
}

// hasRoute reports whether the node's packets to an address take a device, and come from source unless that is nil.
func hasRoute(index int, addr netip.Addr, source net.IP) bool {
	routes, err := netlink.RouteGet(addr.AsSlice())
	return err == nil && len(routes) == 1 && routes[0].LinkIndex == index && (source == nil || source.Equal(routes[0].Src))
}

// takeOver removes an address from the neighbours of another device. The slot's previous task had the same
// address, and its interface may still exist. The next daemon might otherwise route the address there again.
func takeOver(index int, addr netip.Addr) error {
	routes, _ := netlink.RouteGet(addr.AsSlice()) // fails if the node has no route
	if len(routes) == 0 || routes[0].LinkIndex == index || routes[0].Gw != nil {
		return nil
	}
	err := netlink.NeighDel(neighbour(routes[0].LinkIndex, addr, addr))
	if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("take %s from the previous task: %w", addr, err)
	}
	return nil
}

// ownAddr returns the source address of the node's packets to tasks, nil while the uplink has none.
func (l *Links) ownAddr() net.IP {
	uplink, err := netlink.LinkByName(l.cfg.Uplink)
	if err != nil {
		return nil
	}
	if addrs := addrsOf(uplink); len(addrs) > 0 {
		return addrs[0].AsSlice()
	}
	return nil
}
