package servicecmd

import (
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
)

// FuzzFlags looks for flag values that cause a panic, or that are accepted without a name or key.
func FuzzFlags(f *testing.F) {
	f.Add("web=3", "key=value")
	f.Add("web", "=")
	f.Fuzz(func(t *testing.T, scale, label string) {
		if req, err := parseScale([]string{scale}); err == nil && len(req.Replicas) != 1 {
			t.Errorf("%q scales %d services", scale, len(req.Replicas))
		}
		if labels, err := cliflag.KeyValues("label", []string{label}); err == nil && len(labels) != 1 {
			t.Errorf("%q is %d labels", label, len(labels))
		}
	})
}
