package webpages

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"sync/atomic"

	"github.com/orch-dev/orch/pkg/api"
)

// Loopback is the one session of `orch ui`, which ends with the process. Other users of the machine
// can connect to loopback too, so the page needs a token even there.
type Loopback struct {
	// Code signs in any number of browsers. OpenCode signs in one: it is for the command line of a
	// browser, which other users can read.
	Code, OpenCode string

	who    Visitor
	opened atomic.Bool
}

// NewLoopback returns a session with new codes.
func NewLoopback(who Visitor) *Loopback {
	return &Loopback{Code: rand.Text(), OpenCode: rand.Text(), who: who}
}

// SignIn implements Sessions.
func (l *Loopback) SignIn(_ context.Context, code string) (string, error) {
	if same(code, l.Code) || same(code, l.OpenCode) && !l.opened.Swap(true) {
		return l.Code, nil
	}
	return "", api.Errorf(api.CodeDenied, "this link is not valid any more: open the one that `orch ui` has printed")
}

// SignOut implements Sessions. Only the browser forgets the token.
func (l *Loopback) SignOut(context.Context, string) error { return nil }

// Visitor implements Sessions.
func (l *Loopback) Visitor(token string) (Visitor, bool) { return l.who, same(token, l.Code) }

func same(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
