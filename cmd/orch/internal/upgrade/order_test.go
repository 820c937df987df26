package upgrade

import (
	"slices"
	"testing"
)

// Versions up to 0.5 have two numbers, and later ones three.
func TestOrderOfVersions(t *testing.T) {
	ascending := []string{"97ace29", "0.4+cb3ba01", "0.5+97ace29", "0.6.0+v0.6.0", "0.6.1+0123456789ab", "0.10.0", "1.0.0"}
	for i, newer := range ascending[1:] {
		if older := ascending[i]; slices.Compare(release(older), release(newer)) >= 0 {
			t.Errorf("%s is not before %s", older, newer)
		}
	}
}
