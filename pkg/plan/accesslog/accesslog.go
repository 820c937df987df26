// Package accesslog selects, formats and sums up the requests in the output of a front door.
package accesslog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
)

// Matcher returns a function that reports whether a line is a request to a service, and matches a pattern.
func Matcher(service string, pattern *regexp.Regexp) func(line []byte) bool {
	name, _ := json.Marshal(service)                // never fails for a string
	about := fmt.Appendf(nil, `"service":%s`, name) // JSON escapes quotes, so no value can look like this
	return func(line []byte) bool {
		if !bytes.HasSuffix(line, []byte("}")) || !bytes.Contains(line, about) {
			return false
		}
		if pattern.String() == "" {
			return true
		}
		var request api.DoorRequest
		return json.Unmarshal(line, &request) == nil && pattern.MatchString(Combined(&request, time.UTC))
	}
}

// Combined formats a request as most web servers do, and adds the host name, the duration and the cause of a failure.
// Users see this line, so a pattern is matched against it.
func Combined(r *api.DoorRequest, zone *time.Location) string {
	quoted := func(text string) string { return strconv.Quote(cmp.Or(text, "-")) } // clients choose these texts
	line := fmt.Sprintf("%s - - [%s] %s %d %d %s %s %s %.3fs", plain.Visible(r.Client), r.Time.In(zone).Format("02/Jan/2006:15:04:05 -0700"),
		quoted(r.Method+" "+r.Path+" "+r.Protocol), r.Status, r.Bytes, quoted(r.Referer), quoted(r.UserAgent), plain.Visible(r.Host), r.Duration)
	if r.Error != "" {
		line += " " + quoted(r.Error)
	}
	return line
}
