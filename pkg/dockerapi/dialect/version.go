package dialect

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
)

// Version is a version of Docker's API.
type Version struct{ Major, Minor int }

// Oldest is the first version with Swarm's routes.
var Oldest = Version{1, 24}

func (v Version) String() string { return fmt.Sprintf("%d.%d", v.Major, v.Minor) }

// Before reports whether v is older than w.
func (v Version) Before(w Version) bool {
	return cmp.Or(cmp.Compare(v.Major, w.Major), cmp.Compare(v.Minor, w.Minor)) < 0
}

var versioned = regexp.MustCompile(`(?s)^/v([0-9]*)\.?([0-9]*)[0-9.]*(/.*)$`)

// SplitPath returns the version in a path, and the rest of the path. A path without one has the version usual.
func SplitPath(path string, usual Version) (v Version, route string) {
	parts := versioned.FindStringSubmatch(path)
	if parts == nil {
		return usual, path
	}
	v.Major, _ = strconv.Atoi(parts[1]) // like Docker, which takes a missing number for 0
	v.Minor, _ = strconv.Atoi(parts[2])
	return v, parts[3]
}

type versionKey struct{}

// WithVersion returns the context for a request of that version.
func WithVersion(ctx context.Context, v Version) context.Context {
	return context.WithValue(ctx, versionKey{}, v)
}

// VersionOf returns the version of a request.
func VersionOf(r *http.Request) Version {
	v, _ := r.Context().Value(versionKey{}).(Version)
	return v
}
