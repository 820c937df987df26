package volumecmd

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// maxLoginFile limits a file with keys or certificates, in bytes.
const maxLoginFile = 1 << 20

// StoreLogin has the flags that say how to log in to a store.
type StoreLogin struct {
	env                        []string
	sshKey, knownHosts, caCert string
	prefix                     string // of the flags' names
}

// Define adds the flags.
func (l *StoreLogin) Define(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVar(&l.env, "env", nil, "a variable for restic's backend: `NAME[=VALUE]`; without a value, it is taken from this command's environment")
	f.StringVar(&l.sshKey, "ssh-key", "", "for sftp: a `file` with a private key that has no passphrase")
	f.StringVar(&l.knownHosts, "known-hosts", "", "for sftp: a `file` with the server's host key (default: its entry in ~/.ssh/known_hosts)")
	f.StringVar(&l.caCert, "ca-cert", "", "a `file` with the CA certificate (PEM) of a server that has a private CA")
}

// flag returns the full name of one of the flags.
func (l *StoreLogin) flag(name string) string { return "--" + l.prefix + name }

// Given reports whether one of the flags is set.
func (l *StoreLogin) Given() bool { return len(l.env) > 0 || l.sshKey+l.knownHosts+l.caCert != "" }

// Location returns a store's address with all credentials that it needs. The address comes from ResolveAddress.
func (l *StoreLogin) Location(ctx context.Context, address string) (api.StoreLocation, error) {
	if strings.HasPrefix(address, "sftp:") && l.sshKey == "" {
		return api.StoreLocation{}, errors.New("an SFTP store needs --ssh-key FILE: " + sshKeyAdvice)
	}
	at, err := l.changes(ctx, address)
	if err != nil {
		return at, err
	}
	if strings.HasPrefix(at.Repository, "s3:") {
		for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_DEFAULT_REGION"} {
			if _, given := at.Env[name]; !given && os.Getenv(name) != "" {
				at.Env[name] = os.Getenv(name)
			}
		}
		if region := regionOfEndpoint(at.Repository); region != "" && at.Env["AWS_DEFAULT_REGION"] == "" {
			at.Env["AWS_DEFAULT_REGION"] = region
		}
		if at.Env["AWS_ACCESS_KEY_ID"] == "" || at.Env["AWS_SECRET_ACCESS_KEY"] == "" {
			return at, errors.New("an S3 store needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in this command's environment (with sudo, name each AWS_ variable in --preserve-env=NAME,NAME)")
		}
	}
	return at, nil
}

// changes returns only what the address and the flags say. The address may be empty.
func (l *StoreLogin) changes(ctx context.Context, address string) (at api.StoreLocation, err error) {
	at.Repository = address
	if at.Env, err = variables(l.flag("env"), l.env); err != nil {
		return at, err
	}
	if at.SSHKey, err = readLoginFile(l.flag("ssh-key"), l.sshKey, checkSSHKey); err != nil {
		return at, err
	}
	if at.CACert, err = readLoginFile(l.flag("ca-cert"), l.caCert, checkCACert); err != nil {
		return at, err
	}
	if at.KnownHosts, err = readLoginFile(l.flag("known-hosts"), l.knownHosts, checkKnownHosts); err != nil {
		return at, err
	}
	if host, port := sftpServer(at.Repository); host != "" && at.KnownHosts == "" {
		at.KnownHosts, err = knownHostKeys(ctx, l.flag("known-hosts"), host, port)
	}
	return at, err
}

// workerLogin has the flags for a store's second login, which workers get.
type workerLogin struct {
	login   StoreLogin
	address string
}

func (w *workerLogin) define(cmd *cobra.Command) {
	w.login.prefix = "worker-"
	f := cmd.Flags()
	f.StringVar(&w.address, "worker-location", "", "the `address` at which workers reach the same repository (default: the store's)")
	f.StringArrayVar(&w.login.env, "worker-env", nil, "as --env, for the workers' login: `NAME[=VALUE]`")
	f.StringVar(&w.login.sshKey, "worker-ssh-key", "", "as --ssh-key, for the workers' login: a `file`")
	f.StringVar(&w.login.knownHosts, "worker-known-hosts", "", "as --known-hosts, for the workers' address: a `file`")
	f.StringVar(&w.login.caCert, "worker-ca-cert", "", "as --ca-cert, for the workers' address: a `file` (default: the store's CA)")
}

func (w *workerLogin) given() bool { return w.address != "" || w.login.Given() }

// changes returns what the flags say, or nil if none is set. It takes no credentials from the environment unasked,
// because those are the full login.
func (w *workerLogin) changes(ctx context.Context) (*api.StoreLocation, error) {
	if !w.given() {
		return nil, nil
	}
	at, err := w.login.changes(ctx, w.address)
	return &at, err
}

// variables returns the values of --env. Errors do not quote a value, because it may be a secret.
func variables(flag string, list []string) (map[string]string, error) {
	env := map[string]string{}
	for _, entry := range list {
		name, value, ok := strings.Cut(entry, "=")
		if !ok {
			if value, ok = os.LookupEnv(name); !ok {
				return nil, fmt.Errorf("%s %s: this variable is not set: export it, or give NAME=VALUE", flag, name)
			}
		}
		env[name] = value
	}
	return env, nil
}

// readLoginFile returns the checked content of a flag's file, or "" if the flag is not set.
func readLoginFile(flag, name string, check func([]byte) error) (string, error) {
	if name == "" {
		return "", nil
	}
	content, err := input.ReadFile(name, maxLoginFile)
	text := strings.ReplaceAll(input.Text(content), "\r\n", "\n") // as editors on Windows save it
	if err == nil {
		err = check([]byte(text))
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", flag, name, err)
	}
	return strings.TrimSpace(text) + "\n", nil
}

const sshKeyAdvice = "create a key for backups with `ssh-keygen -t ed25519 -N '' -f FILE`, and add FILE.pub to the server's authorized_keys"

func checkSSHKey(content []byte) error {
	_, err := ssh.ParseRawPrivateKey(content)
	switch {
	case errors.As(err, new(*ssh.PassphraseMissingError)):
		return errors.New("the key has a passphrase, which nodes cannot enter: " + sshKeyAdvice)
	case err != nil:
		return errors.New("this is not a private SSH key: " + sshKeyAdvice)
	}
	return nil
}

func checkCACert(content []byte) error {
	if !x509.NewCertPool().AppendCertsFromPEM(content) {
		return errors.New("the file has no certificate in PEM format")
	}
	return nil
}

func checkKnownHosts(content []byte) error {
	if _, _, _, _, _, err := ssh.ParseKnownHosts(content); err != nil {
		return errors.New("the file has no host key: `ssh-keyscan HOST` prints the lines that it needs")
	}
	return nil
}

// sftpServer returns the server of sftp:[USER@]HOST:PATH or sftp://[USER@]HOST[:PORT]/PATH. The host is empty for
// other addresses.
func sftpServer(address string) (host, port string) {
	rest, ok := strings.CutPrefix(address, "sftp:")
	if !ok {
		return "", ""
	}
	if strings.HasPrefix(rest, "//") {
		u, err := url.Parse(address)
		if err != nil {
			return "", ""
		}
		return u.Hostname(), u.Port()
	}
	login, _, _ := strings.Cut(rest, ":")
	return login[strings.LastIndex(login, "@")+1:], ""
}

// knownHostKeys returns a server's lines of the user's known_hosts.
func knownHostKeys(ctx context.Context, flag, host, port string) (string, error) {
	name, scan := host, []string{host}
	if port != "" && port != "22" {
		name, scan = "["+host+"]:"+port, []string{"-p", port, host}
	}
	if home, err := os.UserHomeDir(); err == nil {
		lines, err := exec.CommandContext(ctx, "ssh-keygen", "-F", name, "-f", filepath.Join(home, ".ssh", "known_hosts")).Output()
		if err == nil && checkKnownHosts(lines) == nil {
			return string(lines), nil
		}
	}
	return "", fmt.Errorf("~/.ssh/known_hosts has no host key of %s: run `ssh-keyscan %s > FILE`, compare `ssh-keygen -l -f FILE` with the server's fingerprint, and give %s FILE", name, shell.Words(scan), flag)
}
