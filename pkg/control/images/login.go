package images

import (
	"fmt"
	"regexp"
	"slices"
)

// loginProblem says why the lookup must fail after the registry has not provided the image. It returns "" if another
// source may provide it.
func (l *imageLookup) loginProblem() string {
	switch {
	case l.always && (l.loginRefused() || l.accessDenied()):
		return fmt.Sprintf("image %s: its pull_policy is always, but no node can pull it with the login (%s)", l.image, reasons(l.asked))
	case l.login && l.deployed.Digest != "" && l.loginRefused(): // the new login would replace one that may work
		return fmt.Sprintf("image %s: no node can pull it (%s)", l.image, reasons(l.asked))
	}
	return ""
}

func (l *imageLookup) loginRefused() bool {
	return slices.ContainsFunc(l.asked, func(a imageAnswer) bool { return a.status.LoginRefused })
}

// denial matches the reasons for a response 401 or 403 that come without LoginRefused. Nodes give the first
// one if the repository is missing or closed to the login.
var denial = regexp.MustCompile(`or it is private$|\bHTTP 403\b|\bdenied: `)

// accessDenied reports whether the registry may have refused the login.
func (l *imageLookup) accessDenied() bool {
	return l.auth != nil && slices.ContainsFunc(l.asked, func(a imageAnswer) bool { return denial.MatchString(a.status.Reason) })
}
