package httpproxy

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tg123/go-htpasswd"

	"github.com/orch-dev/orch/pkg/api"
)

// users are the accounts of a secret with htpasswd lines.
type users struct {
	lines    []byte
	accounts map[string]htpasswd.EncodedPasswd
	decoy    htpasswd.EncodedPasswd // checked for unknown names: they take as long as wrong passwords
	slots    chan struct{}          // limits the CPU time for checks, which are slow by design

	mu    sync.RWMutex
	key   [32]byte
	known map[[32]byte]struct{} // keyed hashes of Authorization headers that were right
}

// maxKnown limits users.known. One account may have several spellings of its header.
const maxKnown = 10_000

// lineEnds turns the line ends of other systems into LF. No name or hash has a CR.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

func newUsers(lines []byte, log *slog.Logger) *users {
	u := &users{
		lines: lines, accounts: map[string]htpasswd.EncodedPasswd{}, known: map[[32]byte]struct{}{},
		slots: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
	}
	_, _ = rand.Read(u.key[:]) // never fails
	number := 0
	for line := range strings.Lines(lineEnds.Replace(string(lines))) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, hash, _ := strings.Cut(line, ":")
		password := readHash(hash)
		if password == nil || name == "" {
			log.Warn("a line of the secret is not NAME:HASH with a hash of bcrypt, MD5 or SHA, as htpasswd writes it", "line", number)
			continue
		}
		u.accounts[name], u.decoy = password, password
	}
	return u
}

// currentUsers are a route's users. They are read again if the secret has changed.
type currentUsers struct {
	mu sync.Mutex
	atomic.Pointer[users]
}

func (c *currentUsers) read(lines []byte, log *slog.Logger) *users {
	if u := c.Load(); u != nil && bytes.Equal(u.lines, lines) { // the same memory, as a rule
		return u
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if u := c.Load(); u != nil && bytes.Equal(u.lines, lines) {
		return u
	}
	c.Store(newUsers(lines, log))
	return c.Load()
}

// readHash parses an htpasswd hash. It returns nil for unsupported formats, such as plain text. It drops
// the library's errors, because they contain the hash.
func readHash(hash string) htpasswd.EncodedPasswd {
	for _, read := range []htpasswd.PasswdParser{htpasswd.AcceptBcrypt, htpasswd.AcceptMd5, htpasswd.AcceptSha, htpasswd.AcceptSsha, htpasswd.AcceptCryptSha} {
		if password, err := read(hash); err != nil || password != nil {
			return password
		}
	}
	return nil
}

// allow reports whether a request has the name and password of a user.
func (u *users) allow(r *http.Request) bool {
	name, password, ok := r.BasicAuth()
	if !ok {
		return false
	}
	seen := sha256.Sum256(append(u.key[:], r.Header.Get("Authorization")...))
	if u.knows(seen) {
		return true
	}
	return u.check(r.Context(), seen, name, password)
}

func (u *users) knows(seen [32]byte) bool {
	u.mu.RLock()
	defer u.mu.RUnlock()
	_, known := u.known[seen]
	return known
}

func (u *users) check(ctx context.Context, seen [32]byte, name, password string) bool {
	select {
	case u.slots <- struct{}{}:
		defer func() { <-u.slots }()
	case <-ctx.Done():
		return false
	}
	if u.knows(seen) { // a browser's other requests have the same password
		return true
	}
	account, exists := u.accounts[name]
	if !exists {
		account = u.decoy
	}
	if !account.MatchesPassword(password) || !exists {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.known) >= maxKnown {
		clear(u.known)
	}
	u.known[seen] = struct{}{}
	return true
}

// demandPassword forwards only requests of the users in the route's secret. Their Authorization header
// reaches the tasks, as with nginx, Traefik and Caddy: many applications read the user's name there. The
// route's request headers can remove it.
func (d *Door) demandPassword(r *api.DoorRoute, next http.Handler) http.Handler {
	challenge := `Basic realm="` + r.Host + `", charset="UTF-8"`
	log := d.cfg.Log.With("service", r.Service, "secret", r.Auth)
	current, missing := &currentUsers{}, &fault{}
	secret := r.Auth
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u := current.read(d.secrets.Load().Users[secret], log)
		if len(u.accounts) == 0 {
			missing.report(log, "requests are refused: the secret with the route's users is missing or has none")
			answer(w, r, http.StatusServiceUnavailable, "The users of this service are not known.")
			return
		}
		missing.gone()
		if !u.allow(r) {
			w.Header().Set("WWW-Authenticate", challenge)
			answer(w, r, http.StatusUnauthorized, "This service needs a name and a password.")
			return
		}
		next.ServeHTTP(w, r)
	})
}
