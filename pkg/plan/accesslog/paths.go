package accesslog

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// anyName stands for IDs and other names in a path.
	anyName = "*"
	// notFound is the path of all responses with 404. Scanners ask for thousands of paths.
	notFound = "(not found)"
	// maxDepth limits the segments of a path.
	maxDepth = 8
	// A path with more different segments after it has names there, such as those of products. A site has more fixed
	// paths at its root.
	maxBranches     = 20
	maxRootBranches = 100
)

// PathRow is a row of `orch http paths`. Times are in seconds.
type PathRow struct {
	Method   string  `json:"method"`
	Path     string  `json:"path"`
	Requests int     `json:"requests"`
	Failed   int     `json:"failed"` // with a 5xx response
	P50      float64 `json:"p50"`
	P95      float64 `json:"p95"`
	Max      float64 `json:"max"`
}

// PathOrders has the values of --sort.
var PathOrders = map[string]func(a, b PathRow) int{
	"5xx":      func(a, b PathRow) int { return cmp.Compare(b.Failed, a.Failed) },
	"p95":      func(a, b PathRow) int { return cmp.Compare(b.P95, a.P95) },
	"requests": func(a, b PathRow) int { return cmp.Compare(b.Requests, a.Requests) },
}

type pathKey struct{ method, path string }

type pathSum struct {
	failed    int
	durations []float64
}

// PathSums sums up requests.
type PathSums map[pathKey]pathSum

// Add counts a request, if it is for the host name, which may be a wildcard.
func (s PathSums) Add(host string, r *api.DoorRequest) {
	if !Covers(host, hostOf(r)) {
		return
	}
	key, sum := pathKey{r.Method, withoutIDs(r.Path)}, pathSum{durations: []float64{r.Duration}}
	switch {
	case r.Status == 101: // a WebSocket, whose duration is that of the connection
		return
	case r.Status == 404:
		key = pathKey{anyName, notFound}
	case r.Status >= 500:
		sum.failed = 1
	}
	s.merge(key, sum)
}

func (s PathSums) merge(key pathKey, more pathSum) {
	sum := s[key]
	s[key] = pathSum{sum.failed + more.failed, append(sum.durations, more.durations...)}
}

// withoutIDs replaces the segments that look like IDs, and those beyond maxDepth.
func withoutIDs(path string) string {
	segments := strings.SplitN(path, "/", maxDepth+2)
	for i, segment := range segments {
		if i > maxDepth || isID(segment) {
			segments[i] = anyName
		}
	}
	return strings.Join(segments, "/")
}

// isID reports whether a segment is a number, or is long and has several digits, as UUIDs and hashes do. "v2" and
// "oauth2callback" are no IDs.
func isID(segment string) bool {
	digits := 0
	for _, c := range segment {
		if '0' <= c && c <= '9' {
			digits++
		}
	}
	return digits > 0 && (digits == len(segment) || (digits >= 3 && len(segment) >= 8))
}

// folded replaces the segments at a depth by anyName, where one path has too many different ones. A segment with a
// tenth of that path's requests stays, such as "search" beside the names of products.
func (s PathSums) folded(depth int) PathSums {
	branches, totals := make(map[string]map[string]int), make(map[string]int) // requests, by the path before the segment
	for key, sum := range s {
		if segments := strings.Split(key.path, "/"); depth < len(segments) {
			parent := strings.Join(segments[:depth], "/")
			if branches[parent] == nil {
				branches[parent] = make(map[string]int)
			}
			branches[parent][segments[depth]] += len(sum.durations)
			totals[parent] += len(sum.durations)
		}
	}
	limit := maxBranches
	if depth == 1 {
		limit = maxRootBranches
	}
	folded := make(PathSums)
	for key, sum := range s {
		if segments := strings.Split(key.path, "/"); depth < len(segments) {
			parent := strings.Join(segments[:depth], "/")
			if len(branches[parent]) > limit && 10*branches[parent][segments[depth]] < totals[parent] {
				segments[depth] = anyName
				key.path = strings.Join(segments, "/")
			}
		}
		folded.merge(key, sum)
	}
	return folded
}

// Rows returns the sums in an order. Among equal rows, the slowest comes first.
func (s PathSums) Rows(order func(a, b PathRow) int) []PathRow {
	for depth := 1; depth <= maxDepth; depth++ {
		s = s.folded(depth)
	}
	rows := make([]PathRow, 0, len(s))
	for key, sum := range s {
		slices.Sort(sum.durations)
		quantile := func(q float64) float64 { return sum.durations[int(math.Ceil(q*float64(len(sum.durations))))-1] }
		rows = append(rows, PathRow{
			Method: key.method, Path: key.path, Requests: len(sum.durations), Failed: sum.failed,
			P50: quantile(0.5), P95: quantile(0.95), Max: quantile(1),
		})
	}
	slices.SortFunc(rows, func(a, b PathRow) int {
		return cmp.Or(order(a, b), cmp.Compare(b.P95, a.P95), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Method, b.Method))
	})
	return rows
}

// Covers reports whether name is host, or a wildcard for it.
func Covers(name, host string) bool {
	_, domain, _ := strings.Cut(host, ".")
	return name == host || name == "*."+domain
}

// hostOf returns the host name of a request as routes have it.
func hostOf(r *api.DoorRequest) string {
	host, _, _ := strings.Cut(r.Host, ":")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
