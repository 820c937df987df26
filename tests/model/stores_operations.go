package model

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

var storeOperations = []operation{
	{name: "store create", weight: 1, early: true, calls: []string{api.CallCreateStore.Path}, run: func(s *step) {
		s.createStore("offsite")
		if s.chance(40) {
			s.createStore("spare")
		}
	}},
	{name: "store update", weight: 1, calls: []string{api.CallUpdateStore.Path}, run: moveStore},
	{name: "store rm", weight: 1, calls: []string{api.CallRemoveStore.Path}, run: func(s *step) {
		if name := s.anyStore(); s.orch("volume store rm %s", name).succeeded() && s.chance(70) {
			s.createStore(name)
		}
	}},
	{name: "another cluster's backup", weight: 2, run: shareStore},
	{name: "absent store", weight: 1, run: func(s *step) {
		if name := s.anyStore(); s.repositoryOf(name) != nil {
			s.troubleStore(&s.repositoryOf(name).absent, name, "absent")
		}
	}},
	{name: "full store", weight: 1, run: func(s *step) {
		if name := s.anyStore(); s.repositoryOf(name) != nil {
			s.troubleStore(&s.repositoryOf(name).full, name, "full")
		}
	}},
}

// storeRecord is the part of a store's record that the operator knows.
type storeRecord struct{ Access api.StoreAccess }

var storeRecords = api.RecordKind[storeRecord]{Name: "backup store"}

func (s *step) anyStore() string { return oneOf(s, "offsite", "offsite", "spare") }

// storeLocation returns where the cluster has a store, or else where the operator has last put it.
func (w *world) storeLocation(name string) string {
	if record, _ := storeRecords.Get(w.state, name); record != nil {
		return record.Access.Repository
	}
	return "/mnt/" + name + strings.Repeat("+", w.data.storeMoves[name])
}

// repositoryOf returns nil if the store's location has no repository.
func (w *world) repositoryOf(name string) *repository {
	return w.data.repositories[w.storeLocation(name)]
}

// storeKey returns the key that the operator keeps outside the cluster; "" if the store has no repository.
func (w *world) storeKey(name string) string {
	if repo := w.repositoryOf(name); repo != nil {
		return repo.keys[0]
	}
	return ""
}

// createStore adds a store, or imports the backups that are new in it.
func (s *step) createStore(name string) {
	key := s.storeKey(name)
	if key == "" && s.chance(85) {
		key = "key-of-" + name // the same each day, because the product derives other keys from it slowly
	}
	args := strings.Fields("volume store create -q " + name + " " + s.storeLocation(name) + when(key != "", " --key-file -"))
	s.execute(&command{door: s.anyDoor(), args: args, stdin: when(key != "", key+"\n")})
}

// moveStore gives a store a new address: of the same repository, or of a copy that soon is out of date.
func moveStore(s *step) {
	name := s.anyStore()
	repo, from := s.repositoryOf(name), s.storeLocation(name)
	if repo == nil {
		return
	}
	s.data.storeMoves[name]++
	to := "/mnt/" + name + strings.Repeat("+", s.data.storeMoves[name])
	if s.chance(50) {
		s.say("# %s is copied to %s", from, to)
		repo = &repository{id: repo.id, keys: slices.Clone(repo.keys), snapshots: maps.Clone(repo.snapshots)}
	}
	s.data.repositories[to] = repo
	s.orch("volume store update %s %s", name, to)
}

// shareStore lets another cluster back up a volume of the same name, and imports that backup.
func shareStore(s *step) {
	name, store := s.anyVolume(), s.anyStore()
	if repo := s.repositoryOf(store); repo != nil {
		s.say("# another cluster backs up its %s to %s", name, store)
		s.addSnapshot(repo, &snapshot{rows: s.newRow(nil), Snapshot: restic.Snapshot{
			Time: s.now().Add(oneOf(s, -time.Hour, time.Minute, time.Minute)), Host: "n1", Tags: restic.Tags{Orch: true, Cluster: "another", Volume: name, Slot: 1, Set: "set"},
		}})
		s.createStore(store)
		s.orch("volume restore %s", name)
	}
}

func (s *step) troubleStore(trouble *bool, name, what string) {
	*trouble = true
	s.endure("the store %s is %s", name, what)
	*trouble = false
}
