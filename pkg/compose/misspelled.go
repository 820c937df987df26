package compose

import (
	"cmp"
	"slices"
	"strings"
)

// misplaced has the hints for keys that exist beside the place where users try them.
var misplaced = map[string]string{
	"services.*.x-orch.allow":           "write it in a port of the long form, as x-orch: {allow: [...]}, or in a route of http",
	"services.*.ports.[].x-orch.exempt": "write it in the service's x-orch: it applies to all limits of the service",
	"services.*.x-orch.cluster":         misplacedCluster,
	"services.*.x-orch.rate":            "write it in a route, as http: {host: ..., rate: 50/s}",
	"services.*.x-orch.limit.rate":      "write connections for new connections, or the rate of a route for requests",
}

// didYouMean returns a hint for an unknown key below pattern: the known key with the most
// similar name, or a key of this name further down.
func didYouMean(key, pattern string) string {
	if hint := cmp.Or(misplaced[pattern+"."+key], suggest(key, below[pattern])); hint != "" {
		return hint
	}
	var further []string
	for path := range rules {
		rest, ok := strings.CutPrefix(path, pattern+".")
		if ok && strings.HasSuffix(rest, "."+key) && !strings.Contains(rest, "*") && !strings.Contains(rest, "[]") {
			further = append(further, rest)
		}
	}
	if len(further) == 0 {
		return ""
	}
	shortest := slices.MinFunc(further, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	return `did you mean "` + shortest + `"?`
}

// suggest returns a hint with the name that a misspelled word means, "" if none is similar.
func suggest(word string, names []string) string {
	if best := Nearest(word, names); best != "" {
		return `did you mean "` + best + `"?`
	}
	return ""
}

// Nearest returns the name that a misspelled word most likely means, "" if none is similar.
func Nearest(word string, names []string) string {
	best, distance := "", 1+max(1, len(word)/3)
	for _, name := range names {
		if len(word) >= len(name)+distance { // saves the time for a long word
			continue
		}
		if d := editDistance(strings.ToLower(word), name); d < distance {
			best, distance = name, d
		}
	}
	return best
}

// editDistance returns the number of letters to insert, delete, change or swap with a
// neighbour to turn a into b.
func editDistance(a, b string) int {
	rows := make([][]int, len(a)+1)
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			change := 1
			if a[i-1] == b[j-1] {
				change = 0
			}
			rows[i][j] = min(rows[i-1][j]+1, rows[i][j-1]+1, rows[i-1][j-1]+change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(a)][len(b)]
}
