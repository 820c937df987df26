package webpages

import (
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
)

// errorText returns an error without the advice to add a flag that the page does not need. Its views work
// without a leader, and it asks before a change with a lapse.
func errorText(err error) string {
	if len(api.Unaccepted(err)) > 0 {
		return withoutAcceptFlags(err.Error())
	}
	return strings.TrimSuffix(err.Error(), " "+label.StaleAdvice)
}

// withoutAcceptFlags returns the refusal of lapses without its last line, which has the flags that accept them.
func withoutAcceptFlags(refusal string) string {
	if end := strings.LastIndex(refusal, "\n"); end >= 0 {
		return refusal[:end]
	}
	return refusal
}
