package restic

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Backend is a kind of store.
type Backend string

// Other backends of restic run programs or ask the machine for credentials, so a store cannot use them.
const (
	Directory Backend = "directory"
	S3        Backend = "s3"
	SFTP      Backend = "sftp"
	REST      Backend = "rest"
)

const (
	s3KeyID      = "AWS_ACCESS_KEY_ID"
	s3Secret     = "AWS_SECRET_ACCESS_KEY"
	s3Token      = "AWS_SESSION_TOKEN"
	s3Region     = "AWS_DEFAULT_REGION"
	restUser     = "RESTIC_REST_USERNAME"
	restPassword = "RESTIC_REST_PASSWORD"
)

// variables are the names that a store may set, by backend.
var variables = map[Backend][]string{
	S3:   {s3KeyID, s3Secret, s3Token, s3Region, "HTTP_PROXY", "HTTPS_PROXY"},
	REST: {restUser, restPassword, "HTTP_PROXY", "HTTPS_PROXY"},
}

// BackendOf returns the backend of a repository's address, or "" if orch does not support it.
func BackendOf(repository string) Backend {
	if filepath.IsAbs(repository) {
		return Directory
	}
	for _, b := range []Backend{S3, SFTP, REST} {
		if strings.HasPrefix(repository, string(b)+":") {
			return b
		}
	}
	return ""
}

// Beside completes a second login to the repository of first. The second one gets the address, the region and the
// server's public keys that it lacks. It gets no credentials, and no proxy: a proxy's URL may have a password.
func Beside(first, second api.StoreLocation) api.StoreLocation {
	second.Repository = cmp.Or(second.Repository, first.Repository)
	if BackendOf(second.Repository) != BackendOf(first.Repository) {
		return second
	}
	second.KnownHosts = cmp.Or(second.KnownHosts, first.KnownHosts)
	second.CACert = cmp.Or(second.CACert, first.CACert)
	if region := first.Env[s3Region]; region != "" {
		env := map[string]string{s3Region: region}
		maps.Copy(env, second.Env)
		second.Env = env
	}
	return second
}

// Validate checks a location without contacting it. Its errors have no secrets.
func Validate(l api.StoreLocation) error {
	backend := BackendOf(l.Repository)
	switch {
	case backend == "":
		return errors.New("a store's location is s3:HOST/BUCKET, sftp:USER@HOST:PATH, rest:URL, or the absolute path of a directory that every node has")
	case strings.ContainsAny(l.Repository, "\x00\r\n"):
		return errors.New("the store's location has a line break or a NUL")
	case backend != SFTP && (l.SSHKey != "" || l.KnownHosts != ""):
		return errors.New("--ssh-key and --known-hosts are only for a location that starts with sftp")
	case l.CACert != "" && backend != S3 && backend != REST:
		return errors.New("--ca-cert is only for a location that starts with s3 or rest")
	case l.CACert != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(l.CACert)):
		return errors.New("--ca-cert has no certificate in PEM format")
	}
	if err := validateEnv(backend, l.Env); err != nil {
		return err
	}
	switch backend {
	case S3:
		return validateS3(l)
	case SFTP:
		return validateSFTP(l)
	case REST:
		_, err := parseServer(strings.TrimPrefix(l.Repository, "rest:"), "rest:https://HOST/PATH")
		return err
	}
	return nil
}

func validateEnv(backend Backend, env map[string]string) error {
	allowed := variables[backend]
	for _, name := range slices.Sorted(maps.Keys(env)) {
		switch {
		case len(allowed) == 0:
			return fmt.Errorf("--env %q: this kind of store (%s) takes no variables", name, backend)
		case !slices.Contains(allowed, name):
			return fmt.Errorf("--env %q: this kind of store (%s) takes only %s", name, backend, strings.Join(allowed, ", "))
		case strings.ContainsAny(env[name], "\x00\r\n"):
			return fmt.Errorf("--env %s: the value has a line break or a NUL", name)
		}
	}
	return nil
}

func validateS3(l api.StoreLocation) error {
	const form = "s3:HOST/BUCKET or s3:https://HOST:PORT/BUCKET"
	u, err := parseServer(s3URL(l.Repository), form)
	if err != nil {
		return err
	}
	if strings.Trim(u.Path, "/") == "" {
		return fmt.Errorf("the store's location names no bucket; write %s", form)
	}
	// Without credentials restic would ask the cloud's metadata service for the machine's own.
	if l.Env[s3KeyID] == "" || l.Env[s3Secret] == "" {
		return fmt.Errorf("an S3 store needs credentials; give --env %s and --env %s", s3KeyID, s3Secret)
	}
	return nil
}

func s3URL(repository string) string {
	address := strings.TrimPrefix(repository, "s3:")
	if !strings.Contains(address, "://") {
		address = "https://" + strings.TrimPrefix(address, "//")
	}
	return address
}

// ServerOf returns a URL with the host and port of a valid repository's server. It returns nil for a directory.
func ServerOf(repository string) (server *url.URL) {
	switch BackendOf(repository) {
	case S3:
		server, _ = url.Parse(s3URL(repository))
	case REST:
		server, _ = url.Parse(strings.TrimPrefix(repository, "rest:"))
	case SFTP:
		login, _ := parseSFTP(repository)
		server = &url.URL{Host: net.JoinHostPort(login.host, login.port)}
	case Directory:
	}
	return server
}

// parseServer parses the URL of an HTTP server. Form shows the user a valid location.
func parseServer(address, form string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, fmt.Errorf("the store's location is not valid; write %s", form)
	}
	if u.User != nil {
		return nil, errors.New("the store's location is shown in lists, so it must not have credentials; give them with --env")
	}
	return u, nil
}

func validateSFTP(l api.StoreLocation) error {
	login, err := parseSFTP(l.Repository)
	switch {
	case err != nil:
		return err
	case l.SSHKey == "":
		return errors.New("an SFTP store needs a private key without a passphrase; give --ssh-key FILE")
	case !strings.Contains(l.SSHKey, "PRIVATE KEY-----"):
		return errors.New("--ssh-key has no private key; give the file without .pub")
	case strings.TrimSpace(l.KnownHosts) == "":
		return fmt.Errorf("an SFTP store needs the server's public key; save the output of `ssh-keyscan -p %s %s` and give --known-hosts FILE", shell.Word(login.port), shell.Operand(login.host))
	}
	return nil
}

type sshLogin struct{ user, host, port string }

var (
	sshUser = regexp.MustCompile(`^\w[\w.@+-]*$`)
	sshHost = regexp.MustCompile(`^[\w:][\w.:-]*$`)
)

// parseSFTP reads the two forms that restic knows.
func parseSFTP(repository string) (sshLogin, error) {
	invalid := errors.New("the store's location is not valid; write sftp:USER@HOST:PATH, or sftp://USER@HOST:PORT//PATH for another port")
	var login sshLogin
	var path string
	if strings.HasPrefix(repository, "sftp://") {
		u, err := url.Parse(repository)
		if err != nil {
			return login, invalid
		}
		if _, has := u.User.Password(); has {
			return login, errors.New("an SFTP store cannot log in with a password; give --ssh-key FILE")
		}
		login, path = sshLogin{u.User.Username(), u.Hostname(), u.Port()}, strings.TrimPrefix(u.Path, "/")
	} else {
		login.host, path, _ = strings.Cut(strings.TrimPrefix(repository, "sftp:"), ":")
		if at := strings.LastIndex(login.host, "@"); at >= 0 {
			login.user, login.host = login.host[:at], login.host[at+1:]
		}
	}
	login.port = cmp.Or(login.port, "22")
	if _, err := strconv.ParseUint(login.port, 10, 16); err != nil || path == "" || !sshUser.MatchString(login.user) || !sshHost.MatchString(login.host) {
		return login, invalid
	}
	if strings.HasPrefix(path, "~") {
		return login, errors.New("SFTP does not expand ~; a relative path starts in the user's home directory")
	}
	return login, nil
}
