package clustercmd

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// Managers of version 0.1 do not tell the VXLAN port, and use the default.
func TestSettingsOfOlderManagers(t *testing.T) {
	rows := settingsRows(&api.ClusterSettings{})
	if !slices.ContainsFunc(rows, func(row []string) bool { return slices.Equal(row, []string{"  VXLAN port", "4789"}) }) {
		t.Errorf("the settings are %q", rows)
	}
}
