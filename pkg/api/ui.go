package api

import (
	"bytes"
	"crypto/sha256"
	"time"
)

// DefaultUIPort is the TCP port of the web page on managers.
const DefaultUIPort = 9478

// UISettings has the port and the sessions of the web page on managers.
type UISettings struct {
	Port     uint16      `json:"port"`
	Sessions []UISession `json:"sessions,omitempty"` // oldest first
}

// UISession is a browser's access to the page, or a link that has not been used yet.
type UISession struct {
	// Digest is the SHA-256 of the link's code, or of the session's token.
	Digest []byte `json:"digest"`
	Link   bool   `json:"link,omitempty"`
	// User has asked for the link, and the session ends with this user. Empty: a manager's socket has.
	User    NodeID    `json:"user,omitempty"`
	Role    UserRole  `json:"role"`
	Expires time.Time `json:"expires"`
}

// UIDigest returns the Digest of a code or a token.
func UIDigest(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// UISession returns the valid session or link with a secret, or nil.
func (c *Cluster) UISession(secret string, now time.Time) *UISession {
	if c == nil || c.UI == nil {
		return nil
	}
	digest := UIDigest(secret)
	for i := range c.UI.Sessions {
		if s := &c.UI.Sessions[i]; bytes.Equal(s.Digest, digest) && !s.Ended(c, now) {
			return s
		}
	}
	return nil
}

// Ended reports whether the session has expired, or its user was removed or renewed.
func (s *UISession) Ended(c *Cluster, now time.Time) bool {
	return !now.Before(s.Expires) || s.User != "" && c.User(s.User) == nil
}

// UILinkRequest asks for a link that signs one browser in.
type UILinkRequest struct {
	Role UserRole `json:"role,omitempty"` // empty: the caller's
}

// UILink has the parts of such a link.
type UILink struct {
	Code    string    `json:"code"`
	Role    UserRole  `json:"role"`
	Expires time.Time `json:"expires"`
	Addrs   []string  `json:"addrs"` // ADDRESS:PORT of the page on each manager that is ready
}

// UsedUILink returns the error for a code that signs nobody in.
func UsedUILink() error {
	return Errorf(CodeDenied, "this link has been used or has expired: ask for a new one")
}

// UISecret is a link's code or a session's token.
type UISecret struct {
	Secret string `json:"secret"`
}
