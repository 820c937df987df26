package nameserver

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/api"
)

// zoneParts is the number of files over which the networks' names are spread.
const zoneParts = 16

// zoneFiles is a zone in several files. A task that starts or stops changes the names of a few networks only, and
// the whole zone of a large cluster would take long to write and to read.
type zoneFiles struct {
	parts [zoneParts]file[zonePart] // a network's part is its number modulo zoneParts
	rest  file[api.Zone]            // without Names and Hosts
}

// zonePart has the entries of some networks in api.Zone.
type zonePart struct {
	Names, Hosts map[uint32]map[string][]*api.Named
}

func newZoneFiles(dir string) (z zoneFiles) {
	z.rest.path = filepath.Join(dir, "zone.json")
	for i := range z.parts {
		z.parts[i].path = filepath.Join(dir, fmt.Sprintf("zone-%d.json", i))
	}
	return z
}

func newZonePart() zonePart {
	return zonePart{Names: map[uint32]map[string][]*api.Named{}, Hosts: map[uint32]map[string][]*api.Named{}}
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
	for i, part := range parts {
		changed = z.parts[i].set(part) || changed
	}
	zone.Names, zone.Hosts = nil, nil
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
	}
	zone := z.rest.value
	zone.Names, zone.Hosts = all.Names, all.Hosts
	return zone
}
