package backups

import (
	"cmp"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// gauges returns the metrics of the copies that have a schedule, and of the stores that get the cluster's state.
func gauges(snap *api.Snapshot, now time.Time) ([]feature.Gauge, error) {
	if len(snap.Records) == 0 {
		return nil, nil
	}
	c := newCatalog(snap)
	copies, errCopies := c.statuses(now)
	stores, err := storeRecords.All(snap)
	if err := cmp.Or(errCopies, err); err != nil {
		return nil, err
	}
	var list []feature.Gauge
	for i := range copies {
		list = append(list, c.gaugesOf(&copies[i])...)
	}
	for _, st := range api.Sorted(stores) {
		if st.takesState(snap) {
			list = append(list, st.gauges()...)
		}
	}
	return list, nil
}

// gaugesOf returns the metrics of a copy.
func (c *catalog) gaugesOf(s *copyStatus) []feature.Gauge {
	last, newest := cmp.Or(s.Last, &api.VolumeBackup{}), c.newestOfCopy(s.volumeCopy)
	isEmpty := newest != nil && newest.HadNoFiles()
	lacksFiles := c.worryingBackup(s.volumeCopy) != nil
	// The label "node" belongs to the target. Nodes can share a hostname.
	return labeled(map[string]string{"volume": s.volume, "hostname": s.hostname, "id": string(s.node), "store": s.policy.Store}, []feature.Gauge{
		{Name: "volume_backup_timestamp_seconds", Value: unixTime(last.At), Help: "The time of the volume's last backup; 0 if it has none."},
		{Name: "volume_backup_interval_seconds", Value: s.policy.Every.Seconds(), Help: "The interval of the volume's backups."},
		{Name: "volume_backup_size_bytes", Value: float64(last.Bytes), Help: "Size of the files or the dump in the last backup."},
		{Name: "volume_backup_pause_seconds", Value: last.Pause.Seconds(), Help: "How long the last backup paused the volume's tasks."},
		{Name: "volume_backup_failures", Value: float64(s.Backup.Failures), Help: "Failed backups since the last one that succeeded."},
		{Name: "volume_backup_overdue", Value: oneIf(s.overdue), Help: "1 if the volume's backup is overdue."},
		{Name: "volume_backup_empty", Value: oneIf(isEmpty), Help: "1 if the volume had no files at its last backup."},
		{Name: "volume_backup_lacks_files", Value: oneIf(lacksFiles), Help: "1 if that is a problem: the volume is a database's, or once had files."},
		{Name: "volume_verify_timestamp_seconds", Value: unixTime(s.Verify.Succeeded), Help: "When a test restore last succeeded; 0 if none has."},
		{Name: "volume_verify_failures", Value: float64(s.Verify.Failures), Help: "Failed test restores since then."},
	})
}

func (st *store) gauges() []feature.Gauge {
	return labeled(map[string]string{"store": st.Access.Name}, []feature.Gauge{
		{Name: "store_state_timestamp_seconds", Value: unixTime(st.State.Succeeded), Help: "When the cluster's state was last saved in the store; 0 if never."},
		{Name: "store_state_failures", Value: float64(st.State.Failures), Help: "Failed attempts to save the state since then."},
	})
}

func labeled(labels map[string]string, list []feature.Gauge) []feature.Gauge {
	for i := range list {
		list[i].Labels = labels
	}
	return list
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// unixTime is 0 for the zero time.
func unixTime(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.Unix())
}
