package dialect

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Filters has the values of each key of the parameter "filters".
type Filters map[string][]string

// FiltersOf reads the filters of a request. If keys are given, it refuses all other keys.
func FiltersOf(r *http.Request, keys ...string) (Filters, error) {
	text := r.URL.Query().Get("filters")
	filters := Filters{}
	if text == "" {
		return filters, nil
	}
	var sets map[string]map[string]bool
	if json.Unmarshal([]byte(text), &sets) == nil {
		for key, set := range sets {
			filters[key] = api.SortedKeys(set)
		}
	} else if err := json.Unmarshal([]byte(text), &filters); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "invalid filter: %v", err)
	}
	for _, key := range api.SortedKeys(filters) {
		if len(keys) > 0 && !slices.Contains(keys, key) {
			return nil, api.Errorf(api.CodeInvalid, "invalid filter '%s'", key)
		}
	}
	return filters, nil
}

// Any reports whether the key has no values, or one that matches.
func (f Filters) Any(key string, matches func(string) bool) bool {
	return len(f[key]) == 0 || slices.ContainsFunc(f[key], matches)
}

// Is reports whether the key has no values, or this one.
func (f Filters) Is(key, value string) bool {
	return f.Any(key, func(want string) bool { return want == value })
}

// Begins reports whether the key has no values, or a prefix of value.
func (f Filters) Begins(key, value string) bool {
	return f.Any(key, func(prefix string) bool { return strings.HasPrefix(value, prefix) })
}

// Labels reports whether labels has all values of the key. Each is NAME or NAME=VALUE.
func (f Filters) Labels(key string, labels map[string]string) bool {
	return !slices.ContainsFunc(f[key], func(filter string) bool {
		name, want, exact := strings.Cut(filter, "=")
		value, has := labels[name]
		return !has || exact && value != want
	})
}
