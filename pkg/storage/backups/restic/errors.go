package restic

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// The kinds of Error. Test for them with errors.Is.
var (
	ErrMissing      = errors.New("restic is not installed")
	ErrTooOld       = errors.New("orch needs restic 0.14 or newer")
	ErrWrongKey     = errors.New("the key does not open the repository")
	ErrNoRepository = errors.New("there is no repository")
	ErrExists       = errors.New("a repository exists already")
	ErrUnreachable  = errors.New("the store is unreachable")
	ErrDenied       = errors.New("access is denied")
	ErrUntrusted    = errors.New("the server is not trusted")
	ErrFull         = errors.New("the store is full")
	ErrLocked       = errors.New("the repository is locked")
	ErrNoSnapshot   = errors.New("the repository does not have the snapshot")
	ErrDamaged      = errors.New("the repository is damaged")
	// ErrRefused: the store refuses for another reason than the login, such as a wrong region or clock.
	ErrRefused = errors.New("the store refuses the request")
	// ErrIncomplete: restic could not read some files. It has saved a snapshot without them, which is no backup.
	ErrIncomplete = errors.New("some files could not be read")
	// ErrFailed is any other failure.
	ErrFailed = errors.New("restic failed")
)

var advice = map[error]string{
	ErrMissing:      "install the package restic",
	ErrTooOld:       "run `restic self-update --output /usr/local/bin/restic` as root, or put a release of https://restic.net there",
	ErrWrongKey:     "use the key that `orch volume store create` printed for this location",
	ErrNoRepository: "check the location",
	ErrUnreachable:  "check the network and the server",
	ErrDenied:       "check the credentials and their permissions",
	ErrFull:         "make room there",
	ErrDamaged:      "later backups may lack the same data. Run `restic rebuild-index` on the repository, and make a new backup. `restic check --read-data` shows other damage",
	ErrLocked:       "try again later; the lock of a dead process expires after 30 minutes. If nothing uses the repository, `restic unlock --remove-all` frees it",
}

// Error is a failure of restic. It has no secrets.
type Error struct {
	Store string // name, or else location
	Kind  error
	Cause string // in restic's words
	// Backend selects the advice that fits the kind of store.
	Backend Backend
	// given: see AboutGivenLogin.
	given bool
}

// AboutGivenLogin marks the failure of a login that came with the user's command. Its advice then names no command
// for existing stores. It returns err.
func AboutGivenLogin(err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		e.given = true
	}
	return err
}

func (e *Error) Error() string {
	text := e.Kind.Error()
	if e.Store != "" {
		text = "store " + e.Store + ": " + text
	}
	if e.Cause != "" {
		text += " (" + e.Cause + ")"
	}
	if advice := e.advice(); advice != "" {
		text += "; " + advice
	}
	return text
}

func (e *Error) Unwrap() error { return e.Kind }

// explain returns the error for the last lines of restic's standard error. Fallback is the kind if they show none.
func (r *Repo) explain(lines []string, fallback error, otherwise string) *Error {
	// A full or read-only disk of this machine is no fault of the store.
	aboutCache := func(line string) bool {
		return r.options.CacheDir != "" && strings.Contains(line, r.options.CacheDir+"/")
	}
	cause, kind := classify(slices.DeleteFunc(slices.Clone(lines), aboutCache))
	if line, local := classify(lines); cause == "" && (errors.Is(local, ErrFull) || errors.Is(local, ErrDenied)) {
		return r.failure(ErrFailed, line+"; that is the node's disk, not the store")
	}
	if cause == "" {
		last := slices.Clone(lines[max(0, len(lines)-3):])
		for i := range last {
			last[i] = noise.ReplaceAllString(last[i], "")
		}
		kind, cause = fallback, cmp.Or(strings.Join(slices.Compact(last), "; "), otherwise)
	}
	switch {
	case errors.Is(kind, ErrWrongKey), errors.Is(kind, ErrExists):
		cause = ""
	case errors.Is(kind, ErrNoRepository):
		cause = "at " + r.access.Repository
	case strings.HasPrefix(r.access.Repository, "s3://") && strings.Contains(cause, "no such host"):
		cause += "; if that is a bucket at Amazon, give s3:s3.amazonaws.com/" + strings.TrimPrefix(r.access.Repository, "s3://")
	}
	return r.failure(kind, cause)
}

var noise = regexp.MustCompile(`Fatal: | returned error, retrying after [^ :]+`)

func (r *Repo) failure(kind error, cause string) *Error {
	return &Error{Store: cmp.Or(r.access.Name, r.access.Repository), Kind: kind, Cause: noise.ReplaceAllString(cause, ""), Backend: BackendOf(r.access.Repository)}
}

// redact removes the store's secrets from a text.
func (r *Repo) redact(text string) string {
	env := r.access.Env
	inURL := strings.TrimPrefix(url.UserPassword("", env[restPassword]).String(), ":")
	for _, secret := range []string{r.access.Password, env[s3Secret], env[s3Token], env[restPassword], inURL} {
		// Replacing a very short secret would reveal it, and garble the text.
		if len(secret) >= 6 {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return text
}

// complaint is a line of restic's standard error.
type complaint struct {
	text string
	// aboutFile: restic could not read or restore a file, and has continued.
	aboutFile bool
}

// parseComplaint reads a line of text or of JSON.
func parseComplaint(line string) complaint {
	var m struct {
		Type    string `json:"message_type"`
		Message string `json:"message"`
		Item    string `json:"item"`
		Error   struct {
			Message string `json:"message"`
		} `json:"error"`
	}
	if json.Unmarshal([]byte(line), &m) != nil || m.Type == "" {
		return complaint{text: line, aboutFile: strings.HasPrefix(line, "ignoring error for ")}
	}
	if m.Type == "error" {
		return complaint{text: cmp.Or(m.Error.Message, m.Item), aboutFile: true}
	}
	return complaint{text: m.Message}
}
