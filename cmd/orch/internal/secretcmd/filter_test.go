package secretcmd

import (
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// Each key compares the field that it is named after.
func TestFilterKeys(t *testing.T) {
	files := []api.FileEntry{
		{ID: "a1", Name: "key", Stack: "blog", Labels: map[string]string{"tier": "front"}}, {ID: "b2", Name: "site"},
	}
	cmdtest.OnlyFirst(t, fileFilters, files, "name=k", "id=a", "label=tier", "stack=blog")
}
