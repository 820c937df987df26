// Package restic runs the restic program, version 0.14 or newer, on the repository of a store.
//
// restic retries a failing store for up to 15 minutes. This package ends such a run within a minute, and returns
// an Error with restic's own cause. Secrets reach restic through its environment and through private files.
package restic

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/hostneeds"
)

// Options say how restic runs on this machine.
type Options struct {
	// RunDir gets a private directory with the store's credentials until Close. Empty: the system's temporary directory.
	RunDir string
	// CacheDir has restic's cache and temporary files. Empty: no cache.
	CacheDir string
	// Program is restic's path. Empty: restic in PATH.
	Program string
	// Patience is how long a store may hang or fail before restic is stopped. 0: DefaultPatience.
	Patience time.Duration
	// LockWait is how long a command waits for another process's lock. 0: half a minute.
	LockWait time.Duration
}

// DefaultPatience is the default of Options.Patience.
const DefaultPatience = 30 * time.Second

const privatePrefix = "restic-"

// Repo is a repository with its credentials. Its methods may be called concurrently.
type Repo struct {
	access  api.StoreAccess
	options Options
	private string   // directory
	env     []string // restic's whole environment
	flags   []string // of every command
	sshHost string   // only for SFTP

	mu      sync.Mutex
	version Version // zero until it is needed
}

// Open prepares the credentials of a store. It does not contact the store. The caller must call Close.
func Open(access api.StoreAccess, options Options) (*Repo, error) {
	if err := Validate(access.StoreLocation); err != nil {
		return nil, err
	}
	if access.Password == "" {
		return nil, errors.New("the store's key is empty")
	}
	options.Patience = cmp.Or(options.Patience, DefaultPatience)
	options.LockWait = cmp.Or(options.LockWait, 30*time.Second)
	var err error
	if options.Program, err = findProgram(options.Program); err != nil {
		return nil, err
	}
	r := &Repo{access: access, options: options}
	if err := r.prepare(); err != nil {
		r.Close()
		return nil, fmt.Errorf("prepare restic: %w", err)
	}
	return r, nil
}

// Close removes the files with credentials.
func (r *Repo) Close() error { return os.RemoveAll(r.private) }

// Sweep removes the credentials that an earlier process left in runDir. Call it before the first Open.
func Sweep(runDir string) {
	entries, _ := os.ReadDir(runDir)
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), privatePrefix) {
			os.RemoveAll(filepath.Join(runDir, e.Name()))
		}
	}
}

func findProgram(program string) (string, error) {
	path, err := exec.LookPath(cmp.Or(program, "restic"))
	if err != nil {
		return "", &Error{Kind: ErrMissing}
	}
	return path, nil
}

// prepare sets the private directory, the environment and the flags.
func (r *Repo) prepare() error {
	runDir, err := makeDir(cmp.Or(r.options.RunDir, os.TempDir()))
	if err != nil {
		return err
	}
	if r.private, err = os.MkdirTemp(runDir, privatePrefix); err != nil {
		return err
	}
	r.env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.private, "TZ=UTC", "LC_ALL=C", "RESTIC_PROGRESS_FPS=1",
		"RESTIC_REPOSITORY=" + r.address(), "RESTIC_PASSWORD=" + r.access.Password, "RESTIC_KEY_HINT=" + r.access.KeyHint}
	for name, value := range r.access.Env {
		r.env = append(r.env, name+"="+value)
	}
	if r.options.CacheDir == "" {
		r.flags = []string{"--no-cache"}
	} else {
		if r.options.CacheDir, err = makeDir(r.options.CacheDir); err != nil {
			return err
		}
		r.flags = []string{"--cache-dir", r.options.CacheDir, "--cleanup-cache"}
		r.env = append(r.env, "TMPDIR="+r.options.CacheDir)
	}
	if r.access.CACert != "" {
		// Not --cacert: it would replace the system's CAs, and splits a path at commas.
		path := filepath.Join(r.private, "ca.pem")
		r.env = append(r.env, "SSL_CERT_FILE="+path)
		return os.WriteFile(path, []byte(r.access.CACert), 0o600)
	}
	if BackendOf(r.access.Repository) == SFTP {
		return r.prepareSSH()
	}
	return nil
}

// makeDir creates a private directory unless it exists, and returns its absolute path.
func makeDir(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

// address returns the repository's address for restic. Before 0.16.1 it reads a REST login only from there.
func (r *Repo) address() string {
	rest, ok := strings.CutPrefix(r.access.Repository, "rest:")
	u, err := url.Parse(rest)
	if !ok || err != nil || r.access.Env[restUser] == "" {
		return r.access.Repository
	}
	u.User = url.UserPassword(r.access.Env[restUser], r.access.Env[restPassword])
	return "rest:" + u.String()
}

// prepareSSH makes ssh use the store's key and known hosts, and nothing of this machine's configuration.
func (r *Repo) prepareSSH() error {
	if _, err := exec.LookPath("ssh"); err != nil {
		return errors.New("an SFTP store needs the program ssh; install the package openssh-client or openssh-clients")
	}
	login, err := parseSFTP(r.access.Repository)
	if err != nil {
		return err
	}
	config := fmt.Sprintf(`User %s
Port %s
IdentityFile "%[3]s/key"
UserKnownHostsFile "%[3]s/known_hosts"
GlobalKnownHostsFile /dev/null
StrictHostKeyChecking yes
UpdateHostKeys no
CheckHostIP no
IdentitiesOnly yes
IdentityAgent none
PreferredAuthentications publickey
BatchMode yes
ConnectTimeout 15
ServerAliveInterval 10
ServerAliveCountMax 6
`, login.user, login.port, strings.ReplaceAll(r.private, "%", "%%"))
	for name, content := range map[string]string{"config": config, "key": r.access.SSHKey, "known_hosts": r.access.KnownHosts} {
		// ssh refuses a key with carriage returns, or without a final line break.
		content = strings.TrimSpace(strings.ReplaceAll(content, "\r", "")) + "\n"
		if err := os.WriteFile(filepath.Join(r.private, name), []byte(content), 0o600); err != nil {
			return err
		}
	}
	r.sshHost = login.host
	return nil
}

// sshFlags returns the flags of one run, and the file for ssh's messages. restic may end before it has passed them on.
func (r *Repo) sshFlags() (flags []string, log string) {
	if r.sshHost == "" {
		return nil, ""
	}
	log = filepath.Join(r.private, "log-"+rand.Text())
	// restic reads an option as a field of CSV, and then splits it like a shell.
	return []string{"--option", fmt.Sprintf(`"sftp.command=ssh -F '%s/config' -E '%s' %s -s sftp"`, r.private, log, r.sshHost)}, log
}

// Version is a version of restic.
type Version struct{ Major, Minor, Patch int }

func (v Version) String() string { return fmt.Sprintf("%d.%d.%d", v.Major, v.Minor, v.Patch) }

func (v Version) atLeast(minor int) bool { return v.Major > 0 || v.Minor >= minor }

// Supported reports whether this package works with the version.
func (v Version) Supported() bool { return v.atLeast(hostneeds.Restic.Minor) }

// RestoresHoles reports whether a restore keeps sparse files sparse. Older versions write zeros.
func (v Version) RestoresHoles() bool { return v.atLeast(15) }

// Installed returns the version of a program; "" is restic in PATH. It fails with ErrMissing.
func Installed(ctx context.Context, program string) (Version, error) {
	var v Version
	path, err := findProgram(program)
	if err != nil {
		return v, err
	}
	cmd := exec.CommandContext(ctx, path, "version")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.Output()
	if err == nil {
		_, err = fmt.Sscanf(string(out), "restic %d.%d.%d", &v.Major, &v.Minor, &v.Patch)
	}
	if err != nil {
		return Version{}, fmt.Errorf("%s version: %w", path, err)
	}
	return v, nil
}

// Version returns the version of restic. It fails for one that is not supported.
func (r *Repo) Version(ctx context.Context) (Version, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.version == (Version{}) {
		v, err := Installed(ctx, r.options.Program)
		if err != nil {
			return v, err
		}
		r.version = v
	}
	if !r.version.Supported() {
		return r.version, &Error{Kind: ErrTooOld, Cause: "found " + r.version.String()}
	}
	return r.version, nil
}
