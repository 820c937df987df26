package networkcmd

import (
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// Each key compares the field that it is named after.
func TestFilterKeys(t *testing.T) {
	networks := []api.NetworkEntry{
		{Network: api.Network{ID: "a1b", Name: "blog_default", Stack: "blog"}}, {Network: api.Network{ID: "c2", Name: "shared"}, UsedBy: []string{"web"}},
	}
	cmdtest.OnlyFirst(t, networkFilters, networks, "name=default", "id=1b", "label=com.docker.stack.namespace", "stack=blog", "dangling=true")
}
