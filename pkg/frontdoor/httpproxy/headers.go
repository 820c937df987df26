package httpproxy

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// headers are set on messages.
type headers []header

type header struct {
	name   string
	values []string // one value, shared by all messages; nil removes the header
}

func newHeaders(values map[string]string) headers {
	var all headers
	for _, name := range slices.Sorted(maps.Keys(values)) {
		h := header{name: http.CanonicalHeaderKey(name)}
		if value := values[name]; value != "" {
			h.values = []string{value}
		}
		all = append(all, h)
	}
	return all
}

func (all headers) apply(to http.Header) {
	for _, h := range all {
		if h.values == nil {
			delete(to, h.name)
		} else {
			to[h.name] = slices.Clip(h.values)
		}
	}
}

// removeAlike removes a header with all its spellings. Many servers give applications the same variable for
// Remote-User and Remote_User.
func removeAlike(from http.Header, name string) {
	delete(from, name)
	for other := range from {
		if strings.Contains(other, "_") && strings.EqualFold(strings.ReplaceAll(other, "_", "-"), name) {
			delete(from, other)
		}
	}
}

// endToEnd removes the headers that Connection names (RFC 9110 7.6.1), and keeps only Upgrade in
// Connection. It must run first: otherwise a client could remove headers that the front door has set.
func endToEnd(h http.Header) {
	lines := h["Connection"]
	if len(lines) == 0 || len(lines) == 1 && (lines[0] == "keep-alive" || lines[0] == "close" || lines[0] == "Upgrade") {
		return
	}
	delete(h, "Connection")
	for _, line := range lines {
		for name := range strings.SplitSeq(line, ",") {
			if name = strings.TrimSpace(name); strings.EqualFold(name, "Upgrade") {
				h["Connection"] = []string{"Upgrade"}
			} else {
				h.Del(name)
			}
		}
	}
}

// removeConnectionHeaders removes all headers that concern only one connection.
func removeConnectionHeaders(h http.Header) {
	endToEnd(h)
	for _, name := range []string{
		"Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
	} {
		delete(h, name)
	}
}
