package webpages

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// sizesAge is the maximum age of the volumes' sizes before a refresh. The nodes visit every file to measure them.
const sizesAge = 5 * time.Minute

// volumeRow is a node's copy of a volume.
type volumeRow struct {
	api.VolumeEntry
	Health health
}

// volumes returns the copies of the matching volumes, without sizes.
func (v *visit) volumes(matches func(*api.VolumeEntry) bool) (rows []volumeRow, _ error) {
	list, err := ask(v, api.CallVolumes, &api.VolumesRequest{})
	if err != nil {
		return nil, err
	}
	for _, e := range list.Volumes {
		if matches(&e) {
			rows = append(rows, volumeRow{e, volumeHealth(&e)})
		}
	}
	return rows, nil
}

func volumeHealth(e *api.VolumeEntry) health {
	switch {
	case e.State == api.CopyLost || e.Problem != "":
		return bad
	case e.Transfer != "" || e.State == api.CopyJoining:
		return busy
	case e.State == api.CopyOld || e.State == api.CopyNone:
		return idle
	}
	return good
}

// addSizes fills in the sizes that the nodes have reported. The volumes are part of the request, so that a new
// one is measured at once.
func (v *visit) addSizes(rows []volumeRow) {
	if len(rows) == 0 {
		return
	}
	req := &api.VolumesRequest{Sizes: true}
	for _, row := range rows[:min(len(rows), api.MaxNames)] {
		req.Names = append(req.Names, row.Name)
	}
	sized, _ := lately(v, api.CallVolumes, req, sizesAge)
	for i := range rows {
		if e := find(sized.Volumes, func(e *api.VolumeEntry) bool { return e.Name == rows[i].Name && e.Node == rows[i].Node }); e != nil {
			rows[i].Bytes = e.Bytes
		}
	}
}

// volumesView lists the copies of volumes, as `orch volume ls` does.
func volumesView(v *visit) (string, any, error) {
	rows, err := v.volumes(func(e *api.VolumeEntry) bool {
		return contains(v.Get("q"), append([]string{e.Name, e.Node}, e.UsedBy...)...)
	})
	list := newList(v.address, rows)
	v.addSizes(list.Rows)
	return "Volumes", list, err
}

// volumeView shows the copies and the backups of a volume.
func volumeView(v *visit) (string, any, error) {
	list, err := ask(v, api.CallVolumeBackups, &api.VolumeRequest{Volume: v.name})
	if err != nil {
		return "", nil, err
	}
	slices.Reverse(list.Backups)
	copies, err := v.volumes(func(e *api.VolumeEntry) bool { return e.Name == v.name })
	v.addSizes(copies)
	data := struct {
		Name    string
		Copies  []volumeRow
		Policy  *api.BackupPolicy // nil: none
		Backups table[api.VolumeBackup]
	}{Name: v.name, Copies: copies, Backups: newList(v.address, list.Backups)}
	if planned := find(copies, func(c *volumeRow) bool { return c.Policy != nil }); planned != nil {
		data.Policy = planned.Policy
	}
	return v.name, data, err
}
