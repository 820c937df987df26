package backups

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// A database may keep a part of its data, such as its write-ahead log, on a second volume. So a loader has a scratch
// volume for each of them. A restore installs those to which the loader has written.

// hasSeconds reports whether the loader of a dump gets second volumes. An image with commands of its own may fill
// them with fresh data that the dump does not replace, such as keys.
func hasSeconds(b *api.VolumeBackup) bool { return b.Dump != api.DumpCustom }

// isSecond reports whether a mount is of a writable volume of the engine, other than the volume of the dump.
func isSecond(m api.Mount, dumped string) bool {
	return m.NamedVolume() && m.Source != dumped && !m.ReadOnly && !m.Shared && len(m.DriverOptions) == 0 && (m.Driver == "" || m.Driver == "local")
}

// secondScratch returns the scratchName for a second volume of the loader that fills scratch.
func secondScratch(scratch, volume string) string {
	return fmt.Sprintf("%s%010d", scratch, crc32.ChecksumIEEE([]byte(volume)))
}

// secondVolumes returns the names of the second volumes that svc has beside v.
func secondVolumes(svc *api.Service, v *api.TransferVolume, on *api.Node) (names []string) {
	for _, m := range volume.TaskOf(svc, v.Slots[0], on.ID).Filled(on).Spec.Mounts {
		if isSecond(m, v.Name) && hasSeconds(v.Backup) && !slices.Contains(names, m.Source) {
			names = append(names, m.Source)
		}
	}
	return names
}

// addSecondVolumes ends the phase TransferCopying. The volumes are stored only with the next phase, because fill
// would take them for dumps of their own.
func (r *runner) addSecondVolumes(ctx context.Context) error {
	c := newCatalog(r.Replica.Snapshot())
	before := slices.Clone(r.t.Volumes)
	for i, v := range before {
		to := c.snap.Nodes[r.t.TargetOf(v)]
		replaced := r.t.Volumes[i].Staged != v.Staged // all volumes of a database must come from one loader
		if v.Backup == nil || v.Backup.Dump == "" || to == nil || replaced {
			continue
		}
		svc, _, err := c.loaderOf(v.Name, v.Backup)
		if err != nil {
			return err
		}
		for _, name := range secondVolumes(opener(c.snap, svc, v.Slots[0], to.ID), &v, to) {
			err := r.attend(ctx, to.ID, "", func(ctx context.Context, node *rpc.Client) error {
				scratch, err := rpc.Do(ctx, node, work.CallExamineScratch, &work.ScratchRef{Name: secondScratch(v.Staged, name)})
				if err == nil && scratch.Written {
					addSecond(r.t, v, name, to)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	if len(r.t.Volumes) == len(before) || r.t.Stack != nil { // a stack has all its services already
		return nil
	}
	return r.editTransfer(ctx, r.t.ID, r.t.Phase, func(_ *api.Snapshot, next *api.Transfer) []api.Change {
		next.Services = serviceNames(c.services(volume.Names(r.t)...))
		return nil
	})
}

// addSecond makes a transfer install what the loader of a dump has written to a second volume. That replaces
// any other content that the transfer has for this volume: only the loader's fits the database.
func addSecond(t *api.Transfer, dumped api.TransferVolume, name string, to *api.Node) {
	i := slices.IndexFunc(t.Volumes, func(v api.TransferVolume) bool { return v.Name == name })
	if i < 0 {
		v := api.TransferVolume{Name: name, Slots: dumped.Slots, To: dumped.To, ToName: dumped.ToName}
		if to.Info.HasVolume(name) {
			v.From, v.FromName = to.ID, to.Hostname
		}
		i, t.Volumes = len(t.Volumes), append(t.Volumes, v)
	}
	v := &t.Volumes[i]
	v.Backup, v.Moved, v.Mirrored = dumped.Backup, false, false
	v.Staged, v.Kept = secondScratch(dumped.Staged, name), name+strings.TrimPrefix(dumped.Kept, dumped.Name)
}
