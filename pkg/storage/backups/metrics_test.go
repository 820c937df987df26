package backups

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func (c *cluster) gauges() []feature.Gauge {
	c.t.Helper()
	list, err := New(Config{}).Gauges(c.snap(), c.now)
	if err != nil {
		c.t.Fatal(err)
	}
	return list
}

func TestGauges(t *testing.T) {
	c := newCluster(t, oneDatabase)
	want := map[string]float64{"volume_backup_interval_seconds": 3600}
	check := func(when string) {
		t.Helper()
		got := map[string]float64{}
		for _, g := range c.gauges() {
			if g.Value != 0 {
				got[g.Name] = g.Value
			}
			labels := map[string]string{"volume": "shop_data", "hostname": "n1", "id": "n1", "store": "offsite"}
			if strings.HasPrefix(g.Name, "store_") {
				labels = map[string]string{"store": "offsite"}
			}
			if !maps.Equal(g.Labels, labels) {
				t.Errorf("%s has the labels %v", g.Name, g.Labels)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("gauges other than 0 %s (-want +got):\n%s", when, diff)
		}
	}
	check("before the first backup")

	start, full := c.now, errors.New("the store is full")
	c.commit(editStatus(c.snap(), volume.CopyKey("shop_data", 1, "n1"), start, func(s *status) {
		s.Last = &api.VolumeBackup{At: start.Add(time.Second), Bytes: 5000, Pause: 250 * time.Millisecond}
		s.Backup = attempts{Succeeded: start}.after(start, full).after(start, full)
		s.Verify = attempts{Succeeded: start.Add(2 * time.Second)}.after(start, full)
	}))
	c.commit(storeRecords.Put(c.snap(), "offsite", &store{
		Access: api.StoreAccess{Name: "offsite"}, State: attempts{Succeeded: start.Add(3 * time.Second), Failures: 3},
	}))
	at := float64(start.Unix())
	maps.Copy(want, map[string]float64{
		"volume_backup_timestamp_seconds": at + 1, "volume_backup_size_bytes": 5000, "volume_backup_pause_seconds": 0.25, "volume_backup_failures": 2,
		"volume_verify_timestamp_seconds": at + 2, "volume_verify_failures": 1, "store_state_timestamp_seconds": at + 3, "store_state_failures": 3,
	})
	check("after failures")

	c.now, want["volume_backup_overdue"] = start.Add(2*time.Hour), 1
	c.setState("n1", api.NodeDown)
	check("with a lost node")
}

// docs/metrics.md lists each metric with its labels and help text.
func TestGaugesAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../../../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range newCluster(t, oneDatabase).gauges() {
		labels := strings.Join(slices.Sorted(maps.Keys(g.Labels)), ", ")
		if row := "| `orch_" + g.Name + "` | " + labels + " | " + g.Help + " |"; !strings.Contains(string(text), row) {
			t.Errorf("docs/metrics.md does not have\n%s", row)
		}
	}
}
