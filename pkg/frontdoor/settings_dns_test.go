package frontdoor

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestCheckDNSSecrets(t *testing.T) {
	check := func(provider, content, want string) {
		t.Helper()
		snap := &api.Snapshot{Files: map[api.FileID]*api.File{"f": {ID: "f", Class: api.ClassSecret, Name: "dns", Data: []byte(content)}}}
		err := checkDNSSecrets(snap, &api.HTTPChange{DNS: &[]api.DNSAccount{{Provider: provider, Secret: "dns"}}})
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush")) {
			t.Errorf("%s with %s: got %v, want %q", provider, content, err, want)
		}
	}
	fields := map[string]string{
		"cloudflare": "AuthToken", "desec": "Token", "digitalocean": "AuthToken", "gandi": "PersonalAccessToken", "hetzner": "APIToken",
		"ionos": "APIKey", "netcup": "Customer, Key, Password", "ovh": "ApplicationKey, ApplicationSecret, ConsumerKey",
		"porkbun": "APIKey, SecretAPIKey", "rfc2136": "Nameserver",
	}
	for _, provider := range api.DNSProviders {
		check(provider, `{"`+strings.ReplaceAll(fields[provider], ", ", `": "hush", "`)+`": "hush"}`, "")
		for _, bad := range []string{"hush", `{"hush": "hush"}`, "{}"} {
			check(provider, bad, fields[provider])
		}
	}
	const server = `{"Nameserver": "192.0.2.1", `
	for _, c := range [][3]string{
		{"cloudflare", `{"AuthEmail": "a@example.com", "AuthKey": "hush"}`, ""},
		{"digitalocean", `{"AuthToken": "a", "BaseURL": ":hush"}`, "only AuthToken"},
		{"netcup", `{"Customer": 1}`, "Customer must be a text"},
		{"ovh", `{"APIEndpoint": "hush"}`, "ovh-eu, ovh-ca"},
		{"porkbun", `{"APIKey": "hush"}`, "SecretAPIKey is missing"},
		{"rfc2136", `{"Nameserver": "udp://hush"}`, "HOST:PORT"},
		{"rfc2136", `{"Nameserver": "2001:db8::1"}`, ""},
		{"rfc2136", server + `"TSIGKey": "k"}`, "TSIGSecret is missing"},
		{"rfc2136", server + `"TSIGSecret": "hush"}`, "TSIGKey is missing"},
		{"rfc2136", server + `"TSIGKey": "k", "TSIGSecret": "hush!"}`, "base64"},
		{"rfc2136", server + `"TSIGAlgorithm": "hush"}`, "hmac-sha256, hmac-sha384"},
	} {
		check(c[0], c[1], c[2])
	}
}
