package dialect

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Time reads a parameter of the query that has seconds since 1970, with an optional fraction. The time is zero if
// the parameter is missing or 0.
func Time(r *http.Request, name string) (time.Time, error) {
	text := r.URL.Query().Get(name)
	if text == "" || text == "0" {
		return time.Time{}, nil
	}
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, errSeconds := strconv.ParseInt(whole, 10, 64)
	nanos, errNanos := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	if errSeconds != nil || errNanos != nil {
		return time.Time{}, api.Errorf(api.CodeInvalid, "invalid value for %q: %q is no number of seconds since 1970", name, text)
	}
	return time.Unix(seconds, int64(nanos)), nil
}
