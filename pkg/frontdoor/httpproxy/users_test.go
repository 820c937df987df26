package httpproxy

import (
	"encoding/base64"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/tg123/go-htpasswd"
	"golang.org/x/crypto/bcrypt"

	"github.com/orch-dev/orch/pkg/api"
)

// The password is secret. Plain text is no hash.
const htpasswdLines = `
# people
bcrypt:$2y$05$3tF5BHTpHJh2MmomIGdAnOkI73Dk/NCiNSkneU8/8AOAMgB/Y04Te
apr1:$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/
sha1:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=
plain:secret
`

func credentials(name, password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

func TestPasswords(t *testing.T) {
	f := serve(t, api.HTTPRoute{Auth: "people"}, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "hello "+r.Header.Get("Authorization"))
	})
	status := func(header ...string) int {
		t.Helper()
		resp, body := f.do(t, "GET", "/", nil, header...)
		if opened := strings.HasPrefix(body, "hello"); opened != (resp.StatusCode == 200) {
			t.Errorf("status %d with the answer %q", resp.StatusCode, body)
		}
		return resp.StatusCode
	}
	if got := status(credentials("bcrypt", "secret")); got != 503 {
		t.Errorf("without the secret: status %d", got)
	}
	f.SetSecrets(&api.DoorSecrets{Users: map[string][]byte{"people": []byte("nothing useful")}})
	if got := status(credentials("bcrypt", "secret")); got != 503 {
		t.Errorf("with a wrong secret: status %d", got)
	}
	if log := f.log.String(); strings.Count(log, "requests are refused") != 1 || !strings.Contains(log, "secret=people line=1") || strings.Contains(log, "nothing useful") {
		t.Errorf("log:\n%s", log)
	}

	f.SetSecrets(&api.DoorSecrets{Users: map[string][]byte{"people": []byte(htpasswdLines)}})
	for _, name := range []string{"bcrypt", "apr1", "sha1"} {
		for range 2 { // the second time it is remembered
			if got := status(credentials(name, "secret")); got != 200 {
				t.Errorf("%s: status %d", name, got)
			}
			if got := status(credentials(name, "wrong")); got != 401 {
				t.Errorf("%s with a wrong password: status %d", name, got)
			}
		}
	}
	for _, header := range []string{credentials("plain", "secret"), credentials("nobody", "secret"), credentials("", ""), "Authorization: Bearer x", "X: y"} {
		if got := status(header); got != 401 {
			t.Errorf("%s: status %d", header, got)
		}
	}
	resp, _ := f.do(t, "GET", "/", nil)
	if got := resp.Header.Get("WWW-Authenticate"); got != `Basic realm="example.com", charset="UTF-8"` {
		t.Errorf("WWW-Authenticate: %s", got)
	}

	f.SetSecrets(&api.DoorSecrets{Users: map[string][]byte{"people": []byte("sha1:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=")}})
	if got := status(credentials("bcrypt", "secret")); got != 401 {
		t.Errorf("after the user's removal: status %d", got)
	}
}

type countingPassword struct {
	htpasswd.EncodedPasswd
	checks int
}

func (p *countingPassword) MatchesPassword(password string) bool {
	p.checks++
	return p.EncodedPasswd.MatchesPassword(password)
}

// A page's requests arrive together. Their password is checked once, and remembered.
func TestPasswordIsCheckedOnce(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), 8)
	if err != nil {
		t.Fatal(err)
	}
	lines := []byte("ann:" + string(hash))
	u := newUsers(lines, slog.New(slog.DiscardHandler))
	counted := &countingPassword{EncodedPasswd: u.accounts["ann"]}
	u.accounts["ann"] = counted
	u.slots = make(chan struct{}, 1)
	r := httptest.NewRequest("GET", "/", nil)
	r.SetBasicAuth("ann", "secret")
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			if !u.allow(r) {
				t.Error("refused")
			}
		})
	}
	all.Wait()
	if counted.checks != 1 {
		t.Errorf("%d checks", counted.checks)
	}
}

func TestLineEndsOfUsers(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		if u := newUsers([]byte(strings.ReplaceAll(htpasswdLines, "\n", end)), slog.New(slog.DiscardHandler)); len(u.accounts) != 3 {
			t.Errorf("with %q: %d accounts, want 3", end, len(u.accounts))
		}
	}
}
