package nameserver

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// zoneParts is the number of files over which the networks' names are spread.
const zoneParts = 16

// zoneFiles is a zone in several files. A task that starts or stops changes the names of a few networks only, and
// the whole zone of a large cluster would take long to write and to read.
type zoneFiles struct {
	parts [zoneParts]file[zonePart] // a network's part is its number modulo zoneParts
	rest  file[api.Zone]            // without the fields of zonePart
}

// zonePart has the entries of some networks in api.Zone.
type zonePart struct {
	Names, Hosts map[uint32]map[string][]*api.Named
	Pointers     map[uint32]map[netip.Addr][]string
}

func newZoneFiles(dir string) (z zoneFiles) {
	z.rest.path = filepath.Join(dir, "zone.json")
	for i := range z.parts {
		z.parts[i].path = filepath.Join(dir, fmt.Sprintf("zone-%d.json", i))
	}
	return z
}

func newZonePart() zonePart {
	return zonePart{
		Names: map[uint32]map[string][]*api.Named{}, Hosts: map[uint32]map[string][]*api.Named{},
		Pointers: map[uint32]map[netip.Addr][]string{},
	}
}

// equal is many times quicker than reflect.DeepEqual, which matters on a network with hundreds of tasks.
func (p zonePart) equal(other zonePart) bool {
	sameOwners := func(a, b []*api.Named) bool { return slices.EqualFunc(a, b, sameNamed) }
	return sameNetworks(p.Pointers, other.Pointers, slices.Equal) &&
		sameNetworks(p.Names, other.Names, sameOwners) && sameNetworks(p.Hosts, other.Hosts, sameOwners)
}

// sameNetworks passes over the networks whose map is shared.
func sameNetworks[K comparable, V any](a, b map[uint32]map[K]V, same func(a, b V) bool) bool {
	return maps.EqualFunc(a, b, func(a, b map[K]V) bool {
		isShared := reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
		return isShared || maps.EqualFunc(a, b, same)
	})
}

func sameNamed(a, b *api.Named) bool {
	sameOwner := a.Service == b.Service && a.Name == b.Name && a.Stack == b.Stack
	return sameOwner && slices.Equal(a.Addrs, b.Addrs) && slices.Equal(a.Tasks, b.Tasks)
}

// set replaces the zone, and reports whether it has changed.
func (z *zoneFiles) set(zone api.Zone) (changed bool) {
	var parts [zoneParts]zonePart
	for i := range parts {
		parts[i] = newZonePart()
	}
	for network, names := range zone.Names {
		parts[network%zoneParts].Names[network] = names
	}
	for network, hosts := range zone.Hosts {
		parts[network%zoneParts].Hosts[network] = hosts
	}
	for network, pointers := range zone.Pointers {
		parts[network%zoneParts].Pointers[network] = pointers
	}
	for i, part := range parts {
		changed = z.parts[i].replace(part, part.equal(z.parts[i].value)) || changed
	}
	zone.Names, zone.Hosts, zone.Pointers = nil, nil, nil
	return z.rest.set(zone) || changed
}

// save writes the parts first, and load reads them last. So a new task never finds the names of its networks missing.
func (z *zoneFiles) save() error {
	for i := range z.parts {
		if err := z.parts[i].save(); err != nil {
			return err
		}
	}
	return z.rest.save()
}

// load reads the files that were replaced. There is no zone until the last file of the first one is written.
func (z *zoneFiles) load() (changed bool, err error) {
	changed, err = z.rest.load()
	for i := range z.parts {
		isNew, partErr := z.parts[i].load()
		changed, err = changed || isNew, errors.Join(err, partErr)
	}
	return changed && z.rest.known, err
}

// value returns the whole zone.
func (z *zoneFiles) value() api.Zone {
	all := newZonePart()
	for i := range z.parts {
		maps.Copy(all.Names, z.parts[i].value.Names)
		maps.Copy(all.Hosts, z.parts[i].value.Hosts)
		maps.Copy(all.Pointers, z.parts[i].value.Pointers)
	}
	zone := z.rest.value
	zone.Names, zone.Hosts, zone.Pointers = all.Names, all.Hosts, all.Pointers
	return zone
}
