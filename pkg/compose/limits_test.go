package compose_test

import (
	"fmt"
	"strings"
	"testing"
)

// Limits of the cluster are reported before anything is sent, with their place and the way out.
func TestLimits(t *testing.T) {
	many := func(n int, format string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, i)
		}
		return b.String()
	}
	for _, tt := range []struct{ file, want string }{
		{"services:\n  web: {image: i, environment: {" + many(2049, "A%d: 1, ") + "}}\n",
			"compose.yaml:2:3: services.web: service blog_web: 2049 environment variables: at most 2048 are possible; put them into a file and mount it as a config"},
		{"services:\n  web: {image: i, command: [" + strings.Repeat("x", 300_000) + "]}\n",
			"compose.yaml:2:3: services.web: service blog_web is 3"},
		{"services:\n" + many(5001, "  s%d: {image: i}\n"),
			"compose.yaml:1:1: services: 5001 services are more than 5000; deploy the stack in parts"},
	} {
		_, err := load(t, nil, tt.file)
		if err == nil || !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("error %.300v\nwant %s", err, tt.want)
		}
	}
}
