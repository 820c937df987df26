package nameserver

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

// A change of one network rewrites one file, and the reader still has the whole zone.
func TestAChangeRewritesOnePartOfTheZone(t *testing.T) {
	large := func(seventh string) api.Zone {
		zone := api.Zone{Networks: map[string]uint32{}, Names: newZonePart().Names, Hosts: newZonePart().Hosts, Pointers: newZonePart().Pointers}
		for network := range uint32(40) {
			named := &api.Named{Name: "db", Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 128, 0, byte(network)})}}
			zone.Networks[fmt.Sprint("n", network)] = network
			zone.Names[network], zone.Hosts[network] = map[string][]*api.Named{"db": {named}}, map[string][]*api.Named{"db.1": {named}}
			zone.Pointers[network] = map[netip.Addr][]string{named.Addrs[0]: {"db.1"}}
		}
		zone.Names[7]["db"][0].Name = seventh
		zone.Pointers[7][netip.MustParseAddr("10.128.1.1")] = []string{seventh}
		return zone
	}
	dir := t.TempDir()
	writer, reader := newZoneFiles(dir), newZoneFiles(dir)
	for _, name := range []string{"db", "other"} {
		writer.set(large(name))
		var outdated []string
		for i := range writer.parts {
			if !writer.parts[i].saved {
				outdated = append(outdated, filepath.Base(writer.parts[i].path))
			}
		}
		if name == "other" && (!cmp.Equal(outdated, []string{"zone-7.json"}) || !writer.rest.saved) {
			t.Errorf("the change rewrites %v; zone.json too: %t", outdated, !writer.rest.saved)
		}
		must(t, writer.save())
		if changed, err := reader.load(); !changed || err != nil {
			t.Fatalf("the reader finds a change: %t, %v", changed, err)
		}
		if diff := cmp.Diff(large(name), reader.value(), cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" {
			t.Errorf("the reader's zone (-want +got):\n%s", diff)
		}
	}
}

// A field that is not compared would never reach the name server.
func TestEachFieldOfANameIsCompared(t *testing.T) {
	addrs := []netip.Addr{netip.MustParseAddr("10.128.0.1")}
	full := reflect.ValueOf(api.Named{Service: "1", Name: "blog_db", Stack: "blog", Addrs: addrs, Tasks: addrs})
	for i := range full.NumField() {
		var one api.Named
		reflect.ValueOf(&one).Elem().Field(i).Set(full.Field(i))
		if sameNamed(&one, new(api.Named)) {
			t.Errorf("%s is not compared", full.Type().Field(i).Name)
		}
	}
}
