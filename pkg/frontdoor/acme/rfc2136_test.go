package acme

import (
	"testing"

	"github.com/miekg/dns"
)

func TestSpellingsOfAlgorithms(t *testing.T) {
	for given, want := range map[string]string{
		"": dns.HmacSHA256, "HmacSHA256": dns.HmacSHA256, "HMAC-SHA256": dns.HmacSHA256, "hmac-sha256.": dns.HmacSHA256, "HMAC_SHA512": dns.HmacSHA512,
	} {
		made, err := providers["rfc2136"]([]byte(`{"Nameserver": "192.0.2.1", "TSIGKey": "k", "TSIGSecret": "c2VjcmV0", "TSIGAlgorithm": "` + given + `"}`))
		if u, ok := made.(*updater); !ok || u.TSIGAlgorithm != want {
			t.Errorf("%q: got %+v and %v, want %s", given, made, err, want)
		}
	}
}
