package clustercmd

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The default VXLAN port is stored as 0.
func TestSettingsShowTheDefaultPort(t *testing.T) {
	rows := settingsRows(&api.ClusterSettings{})
	if !slices.ContainsFunc(rows, func(row []string) bool { return slices.Equal(row, []string{"  VXLAN port", "4789"}) }) {
		t.Errorf("the settings are %q", rows)
	}
}
