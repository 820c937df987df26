package httpproxy

import (
	"net/url"
	"strings"
)

// readings returns the strictest and the most lenient way in which servers read an escaped path. The
// strict way decodes all but slashes. The lenient way also takes %2F and backslashes for slashes and several
// slashes for one, and removes parameters such as ";v=1". If both lead to the same route, all ways between
// them do. This does not hold for paths with the segments "." or "..", which dots reports.
func readings(escaped string) (strict, lenient string, dots bool) {
	if !strings.ContainsAny(escaped, `%;\`) && !strings.Contains(escaped, "//") && !strings.Contains(escaped, "/.") {
		return escaped, escaped, false
	}
	for segment := range strings.SplitSeq(strings.TrimPrefix(escaped, "/"), "/") {
		decoded, err := url.PathUnescape(segment)
		if err != nil {
			decoded = segment
		}
		strict += "/" + strings.ReplaceAll(decoded, "/", "%2F")
		for part := range strings.SplitSeq(strings.ReplaceAll(decoded, `\`, "/"), "/") {
			part, _, _ = strings.Cut(part, ";")
			dots = dots || part == "." || part == ".."
			if part != "" {
				lenient += "/" + part
			}
		}
	}
	return strict, lenient, dots
}

// within reports whether a path is the prefix or below it.
func within(path, prefix string) bool {
	rest, ok := strings.CutPrefix(path, prefix)
	return ok && (rest == "" || rest[0] == '/')
}

// withinAnyCase is like within, but ignores case, as Express and ASP.NET do.
func withinAnyCase(path, prefix string) bool {
	return within(strings.ToLower(path), strings.ToLower(prefix))
}

// stripped removes a prefix from an escaped path that begins with it. With a rule, the prefix may end within
// a segment.
func stripped(escaped, prefix string) string {
	for range len(prefix) {
		size := 1
		if strings.HasPrefix(escaped, "%") {
			size = len("%00")
		}
		escaped = escaped[min(size, len(escaped)):]
	}
	if !strings.HasPrefix(escaped, "/") {
		return "/" + escaped
	}
	return escaped
}
