package certs

import (
	"encoding/base64"
	"errors"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// credentials returns CertificateState.Credentials for a name. The text changes when a user corrects an
// account or replaces its secret.
func credentials(secrets map[string]*api.File, settings *api.HTTPSettings, host string) string {
	var parts []string
	add := func(account, secret string) {
		if file := secrets[secret]; file != nil {
			parts = append(parts, account+":"+string(file.ID))
		}
	}
	if account := DNSAccount(settings, host); account != nil {
		add(account.Provider, account.Secret)
	}
	add(settings.External.KeyID, settings.External.Secret)
	return strings.Join(parts, " ")
}

// ExternalKey returns the HMAC key of an external account, in base64url without padding. Errors omit the
// secret's name, because a user may have given the key instead of the name.
func ExternalKey(snap *api.Snapshot, account api.ExternalAccount) (string, error) {
	secret := snap.FileByName(api.ClassSecret, account.Secret)
	if secret == nil {
		return "", errors.New("the secret of the external account does not exist: store the HMAC key with `orch secret create NAME FILE`, and give --http-eab KEY_ID:NAME")
	}
	key := strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(strings.TrimSpace(string(secret.Data)))
	if _, err := base64.RawURLEncoding.DecodeString(key); err != nil || key == "" {
		return "", errors.New("the secret of the external account is not in base64: it must have only the HMAC key, as the CA shows it")
	}
	return key, nil
}
