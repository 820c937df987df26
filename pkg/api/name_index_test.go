package api

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

// Each snapshot finds its own objects, also after later snapshots have changed the names, and with a map that With has
// not made.
func TestNamesFollowChanges(t *testing.T) {
	const names = 6
	dice := rand.New(rand.NewPCG(1, 2))
	snaps := []*Snapshot{{}}
	for step := range 3000 {
		snap := snaps[max(0, len(snaps)-1-dice.IntN(3))]
		id, name, gone := fmt.Sprint("id", dice.IntN(5)), fmt.Sprint(dice.IntN(names)), dice.IntN(5) == 0
		svc := &Service{ID: ServiceID(id), Spec: ServiceSpec{Name: name}}
		if dice.IntN(10) == 0 {
			own := *snap
			own.Services = maps.Collect(maps.All(snap.Services))
			own.Services[svc.ID] = svc
			snap = &own
		}
		changes := []Change{
			{Service: svc, Delete: gone},
			{Network: &Network{ID: NetworkID(id), Name: name}, Delete: gone},
			{File: &File{ID: FileID(id), Class: ClassSecret, Name: name, Meta: Meta{Created: Index(step + 1)}}, Delete: gone},
		}
		snaps = append(snaps, snap.With(changes[dice.IntN(3):]))
		checkNames(t, snaps[max(0, len(snaps)-1-dice.IntN(3))], fmt.Sprint(dice.IntN(names)))
	}
}

func checkNames(t *testing.T, snap *Snapshot, name string) {
	t.Helper()
	bare := &Snapshot{Services: snap.Services, Networks: snap.Networks, Files: snap.Files}
	if svc := snap.ServiceByName(name); (svc == nil) != (bare.ServiceByName(name) == nil) || (svc != nil && svc.Spec.Name != name) {
		t.Fatalf("service %s: %v", name, svc)
	}
	if n := snap.NetworkByName(name); (n == nil) != (bare.NetworkByName(name) == nil) || (n != nil && n.Name != name) {
		t.Fatalf("network %s: %v", name, n)
	}
	if f := snap.FileByName(ClassSecret, name); f != bare.FileByName(ClassSecret, name) || snap.FileByName(ClassConfig, name) != nil {
		t.Fatalf("secret %s: %v", name, f)
	}
}

func TestUpdateKeepsTheTableOfNames(t *testing.T) {
	web := []Change{{Service: &Service{ID: "a", Spec: ServiceSpec{Name: "web"}}}}
	first := new(Snapshot).With(web)
	second := first.With(web).With([]Change{{Task: &Task{ID: "t"}}})
	if !second.names.services.covers(second.Services) || second.names.services.table != first.names.services.table {
		t.Error("the names are indexed again")
	}
}
