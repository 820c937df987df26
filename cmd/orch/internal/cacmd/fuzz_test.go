package cacmd

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// FuzzExternal looks for values of --external-ca that cause a panic, or that are accepted but
// change on their way to a manager.
func FuzzExternal(f *testing.F) {
	f.Add("https://ca:8888/api/v1/cfssl/sign")
	f.Add("protocol=cfssl,url=https://ca/sign,profile=nodes")
	f.Add("url=https://[::1]:1/%zz,profile=")
	f.Add("url=https://a\x00b/,url=https://c/")
	f.Add("url=,=,")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "cacert=") {
			t.Skip() // depends on existing files
		}
		ca, err := parseExternal(text)
		if err != nil {
			return
		}
		if !utf8.ValidString(text) {
			t.Skip() // JSON cannot hold it
		}
		sent, err := json.Marshal(ca)
		if err != nil {
			t.Fatal(err)
		}
		got := new(api.ExternalCA)
		if err := json.Unmarshal(sent, got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(ca, got); diff != "" || got.Validate() != nil {
			t.Fatalf("%q is sent as %s, %v (-sent +received):\n%s", text, sent, got.Validate(), diff)
		}
		if _, err := http.NewRequestWithContext(t.Context(), http.MethodPost, got.URL, nil); err != nil {
			t.Fatalf("%q is accepted, but cannot be requested: %v", text, err)
		}
	})
}
