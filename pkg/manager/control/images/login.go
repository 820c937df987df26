package images

import (
	"fmt"
	"slices"
)

// loginProblem says why the lookup must fail after the registry has not provided the image. It returns "" if another
// source may provide it.
func (l *imageLookup) loginProblem() string {
	if l.login && l.deployed.Digest != "" && l.loginRefused() { // the new login would replace one that may work
		return fmt.Sprintf("image %s: no node can pull it (%s)", l.image, reasons(l.asked))
	}
	return ""
}

func (l *imageLookup) loginRefused() bool {
	return slices.ContainsFunc(l.asked, func(a imageAnswer) bool { return a.status.LoginRefused })
}
