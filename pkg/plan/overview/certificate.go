package overview

import (
	"net/url"

	"github.com/orch-dev/orch/pkg/api"
)

// AuthorityName names the authority of a directory URL for users.
func AuthorityName(directory string) string {
	switch directory {
	case "", api.LetsEncrypt:
		return "Let's Encrypt"
	case api.LetsEncryptStaging:
		return "Let's Encrypt (staging)"
	case api.IssuerCluster:
		return "this cluster"
	}
	if u, err := url.Parse(directory); err == nil && u.Host != "" {
		return u.Host
	}
	return directory
}
