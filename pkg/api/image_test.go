package api

import "testing"

// Engines list repositories in their short form, whatever a service calls them.
func TestRepositoryOfAPin(t *testing.T) {
	for image, want := range map[string]string{
		"redis":                             "redis",
		"docker.io/library/redis:7":         "redis",
		"index.docker.io/acme/web@sha256:1": "acme/web",
		"library/acme/web":                  "library/acme/web",
		"localhost:5000/library/web:1@d":    "localhost:5000/library/web",
	} {
		if got := (&TaskSpec{Image: image}).NamedPin().Repository; got != want {
			t.Errorf("%s is in %s, want %s", image, got, want)
		}
	}
}
