package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	volumerecords "github.com/orch-dev/orch/pkg/plan/volume"
)

var dataRecoveryOperations = []operation{
	{name: "cluster restore --store", weight: 2, calls: []string{api.CallRestoreFromStore.Path}, run: calamity(restoreFromStore)},
}

// restoreFromStore loses all managers. It takes the newest state, or one from before a restore or a move.
func restoreFromStore(s *step) {
	name, at := s.anyStore(), ""
	repo := s.repositoryOf(name)
	if repo == nil || !repo.hasState() {
		return
	}
	location, key := s.storeLocation(name), s.storeKey(name)
	if s.chance(60) {
		at = "--at " + s.now().Add(time.Second).Format(time.RFC3339)
		s.orch("%s", oneOf(s, s.drawMove, s.drawMove, s.drawRestore)())
	}
	tries := 0
	s.loseAllManagers(func(host *machine) *command {
		if tries++; tries > 2 { // the store may have no state of that time, or states of several epochs
			at = fmt.Sprint("--epoch ", repo.lastEpoch())
		}
		return s.execute(&command{door: on(host), args: strings.Fields("cluster restore --store " + location + " " + at), stdin: key + "\n"})
	})
	s.orch("volume restore --lost")
}

func (r *repository) hasState() bool {
	return slices.ContainsFunc(api.Sorted(r.snapshots), func(sn *snapshot) bool { return sn.Tags.State })
}

func (r *repository) lastEpoch() (epoch uint64) {
	for _, sn := range r.snapshots {
		epoch = max(epoch, sn.Tags.Epoch)
	}
	return epoch
}

// rewindLedgers marks the ledgers whose rows are elsewhere than a restored or recovered state says.
func (w *world) rewindLedgers(before, after *api.Snapshot) {
	w.notePlacements(before, after)
	if t := transferIn(before, api.TransferInstalling); t != nil {
		w.leaveOpen(t)
	}
	records := volumerecords.Read(after)
	for r, l := range w.data.ledgers {
		current := records.Get(r.volume).Current(r.slot)
		l.unknown = current == nil || w.whereIs(l.home) != r.volume+" on "+current.Hostname
	}
}

// nodesTell reports whether the nodes' reports showed that a task's copy is not the newest. Nothing else tells a
// restored cluster about later data.
func (w *world) nodesTell(o opened, l *ledger, placed placement) bool {
	e := o.by.machine.engine
	own, _ := e.stampOf(e.volumes[o.volume])
	isLater := func(s api.VolumeStamp) bool { return s.Latest > own.Number && slices.Contains(s.Slots, o.slot) }
	for _, n := range placed.state.Nodes {
		holds := func(name string) bool { return l.home != nil && w.whereIs(l.home) == name+" on "+n.Hostname }
		m := w.machineOf(n.ID)
		isWiped := m != nil && m.engine.hasLostStamp(o.volume) // its report is from before the loss
		if isLater(n.Info.Stamps[o.volume]) && !isWiped || slices.ContainsFunc(n.Info.Volumes, holds) {
			return true
		}
	}
	return isLater(own)
}
