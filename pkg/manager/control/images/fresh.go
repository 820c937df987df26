package images

import (
	"context"
	"fmt"
	"strings"
)

// The ends of the messages about an image that must be fresh, and that its registry has not provided.
const (
	staleAdvice  = "to deploy without the registry, give --resolve-image changed, which keeps the deployed images"
	staleWarning = "; it must be fresh, so `orch deploy` fails unless you give --resolve-image changed"
)

type tolerantKey struct{}

// TolerateOutages returns a context in which Pin only warns of an image that must be fresh. It is for plans, and for
// callers that have no --resolve-image.
func TolerateOutages(ctx context.Context) context.Context {
	return context.WithValue(ctx, tolerantKey{}, true)
}

// isLatest reports whether a name has the tag latest, also by default, and no digest.
func isLatest(image string) bool {
	_, tag, hasTag := strings.Cut(image[strings.LastIndexByte(image, '/')+1:], ":")
	return !strings.Contains(image, "@") && (!hasTag || tag == "latest")
}

// whyFresh returns why the pinned image must be the one that its registry has now, or "" if another one will do.
func (l *imageLookup) whyFresh() string {
	switch {
	case l.rule == rulePull && l.always: // an image that this deploy has built has another rule
		return "its pull_policy is always"
	case l.rule == ruleNewest && isLatest(l.image) && l.pin.Digest != "":
		return "its tag is latest"
	}
	return ""
}

// requireRegistry refuses an image that must be fresh, if it was found in place of the registry's. Otherwise a deploy
// would report success, and keep the old version.
func (l *imageLookup) requireRegistry() {
	why := l.whyFresh()
	if why == "" || l.registry != "" {
		return
	}
	if l.tolerant {
		if l.silence != "" {
			l.silence += staleWarning
		}
		return
	}
	l.stale = true
	l.problem = fmt.Sprintf("image %s: %s, but its registry has not provided it, so it may be outdated (%s)", l.image, why, reasons(l.asked))
}
