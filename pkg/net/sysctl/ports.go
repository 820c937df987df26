package sysctl

import (
	"errors"
	"fmt"
	"slices"
)

const (
	portRange     = "net/ipv4/ip_local_port_range"
	reservedPorts = "net/ipv4/ip_local_reserved_ports"
)

// LocalPorts returns the first and the last port that the kernel assigns to connections without a
// chosen port, and the reserved ranges, which it omits.
func LocalPorts() (local [2]uint16, reserved [][2]uint16, err error) {
	if local, err = localPorts(); err != nil {
		return local, nil, err
	}
	list, err := readPorts()
	return local, list.ranges(), err
}

// ReservePorts adds ports to the kernel's list of reserved ports. Ports outside the range that the
// kernel assigns from need no reservation.
func (j *Journal) ReservePorts(ports []uint16) error {
	return j.setPorts(func(ours, others, wanted portSet) portSet { return ours.or(wanted).less(others) }, ports)
}

// ReleasePorts removes all ports that a Journal at this path has reserved, except these.
func (j *Journal) ReleasePorts(except []uint16) error {
	return j.setPorts(func(ours, _, wanted portSet) portSet { return ours.and(wanted) }, except)
}

// setPorts replaces our ports in the kernel's list by the result of next.
func (j *Journal) setPorts(next func(ours, others, wanted portSet) portSet, ports []uint16) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	local, err := localPorts()
	if err != nil {
		return err
	}
	list, err := readPorts()
	if err != nil {
		return err
	}
	notes, err := j.read()
	if err != nil {
		return err
	}
	var ours, wanted portSet
	if i := find(notes, reservedPorts); i >= 0 {
		if ours, err = notes[i].ports(list); err != nil {
			return err
		}
	}
	for _, port := range ports {
		if port >= local[0] && port <= local[1] {
			wanted.add(port, port)
		}
	}
	others := list.less(ours)
	ours = next(ours, others, wanted)
	newList := others.or(ours)
	newNotes := slices.DeleteFunc(slices.Clone(notes), func(n note) bool { return n.Key == reservedPorts })
	if ours != (portSet{}) {
		newNotes = append(newNotes, note{Key: reservedPorts, Was: others.String(), Set: newList.String()})
	}
	if !slices.Equal(newNotes, notes) {
		if err := j.write(newNotes); err != nil {
			return err
		}
	}
	if newList == list {
		return nil
	}
	if err := write(reservedPorts, newList.String()); err != nil {
		return errors.Join(err, j.write(notes))
	}
	return nil
}

// ports returns our ports in the kernel's list. If one is missing, somebody has replaced the list.
// Then all its ports are theirs: a port that stays reserved for too long does no harm.
func (n note) ports(list portSet) (portSet, error) {
	was, err := parsePorts(n.Was)
	if err != nil {
		return portSet{}, err
	}
	set, err := parsePorts(n.Set)
	if err != nil {
		return portSet{}, err
	}
	ours := set.less(was)
	if ours.less(list) != (portSet{}) {
		return portSet{}, nil
	}
	return ours, nil
}

// restorePorts removes our ports from the kernel's list.
func (n note) restorePorts() error {
	list, err := readPorts()
	if err != nil {
		return err
	}
	ours, err := n.ports(list)
	if err != nil || ours == (portSet{}) {
		return err
	}
	return write(reservedPorts, list.less(ours).String())
}

func localPorts() (local [2]uint16, err error) {
	text, err := read(portRange)
	if err != nil {
		return local, err
	}
	if _, err := fmt.Sscan(text, &local[0], &local[1]); err != nil {
		return local, fmt.Errorf("read sysctl %s: %q: %w", portRange, text, err)
	}
	return local, nil
}

func readPorts() (portSet, error) {
	text, err := read(reservedPorts)
	if err != nil {
		return portSet{}, err
	}
	return parsePorts(text)
}
