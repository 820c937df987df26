// Package contexts stores a user's access to clusters in ~/.orch, and renews the certificates in it.
package contexts

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/pki"
)

// Access is a user's access to a cluster: the content of the file that `orch user add` writes, and
// of a stored context.
type Access struct {
	api.UserAccess
	Key []byte `json:"key"` // PKCS #8
	// Learned is the part of Managers that came from the cluster. The user has given the other addresses.
	// It is nil in access files, and in contexts of older versions.
	Learned []string `json:"learned,omitzero"`
	// SSH maps a node's IP address in the cluster to its ssh destination. A machine that is no node has its
	// destination as the key. With an entry, all connections go through ssh.
	SSH map[string]string `json:"ssh,omitempty"`
	// LastSSH is the destination that worked last. It is tried first, so that a dead machine delays only one command.
	LastSSH string `json:"lastSSH,omitempty"`
}

func (r *Access) credentials() (*pki.Credentials, error) {
	return pki.NewCredentials(r.Key, r.Certificate)
}

// ReadAccess reads an access file.
func ReadAccess(path string) (*Access, error) {
	data, err := input.ReadFile(path, input.MaxText)
	if err != nil {
		return nil, err
	}
	return ParseAccess(data, path)
}

// ParseAccess parses the content of an access file, which may be in base64. path names the source in errors.
func ParseAccess(data []byte, path string) (*Access, error) {
	data = []byte(input.Text(data))
	if decoded, err := base64.StdEncoding.DecodeString(string(bytes.Join(bytes.Fields(data), nil))); err == nil {
		data = decoded
	}
	r := &Access{}
	if json.Unmarshal(data, r) != nil { // the error itself might quote the key
		return nil, fmt.Errorf("%s is not a file from `orch user add`", path)
	}
	if _, err := r.credentials(); err != nil {
		return nil, fmt.Errorf("%s is not a file from `orch user add`, or is damaged: %w", path, err)
	}
	return r, nil
}

// Store is the directory that stores a user's contexts.
type Store struct{ dir string }

// Local is the name for the daemon on this machine.
const Local = "default"

// Home returns the store in the user's home directory.
func Home() (*Store, error) {
	home, err := os.UserHomeDir()
	if err != nil {
		return nil, fmt.Errorf("find the home directory, which stores contexts: %w", err)
	}
	return &Store{filepath.Join(home, ".orch")}, nil
}

// File returns the path of a context's file.
func (c *Store) File(name string) string { return filepath.Join(c.dir, "contexts", name+".json") }

// BackupDir returns the directory for the backups that an upgrade takes.
func (c *Store) BackupDir() string { return filepath.Join(c.dir, "backups") }

func (c *Store) currentFile() string { return filepath.Join(c.dir, "context") }

// Check refuses a name that no stored context can have.
func (c *Store) Check(name string) error {
	if err := api.ValidateName("context", name); err != nil {
		return err
	}
	if name == Local {
		return fmt.Errorf("the context %s is the daemon on this machine: use another name", name)
	}
	return nil
}

// Load reads a stored context.
func (c *Store) Load(name string) (*Access, error) {
	if err := c.Check(name); err != nil {
		return nil, err
	}
	r, err := ReadAccess(c.File(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no context %q: see `orch context ls`", name)
	}
	return r, err
}

// Save creates or replaces a context.
func (c *Store) Save(name string, r *Access) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(c.File(name)), 0o700); err != nil {
		return fmt.Errorf("store context %s: %w", name, err)
	}
	return WriteFile(c.File(name), data)
}

// Update changes a stored context. Commands that run at the same time keep each other's changes.
func (c *Store) Update(name string, change func(*Access)) error {
	unlock, err := c.lock(name)
	if err != nil {
		return err
	}
	defer unlock()
	r, err := c.Load(name)
	if err != nil {
		return err
	}
	change(r)
	return c.Save(name, r)
}

// lock waits until no other command changes a context. It fails if this context does not exist.
func (c *Store) lock(name string) (unlock func(), _ error) {
	if _, err := c.Load(name); err != nil {
		return nil, err
	}
	lock := flock.New(filepath.Join(c.dir, "lock"))
	_ = lock.Lock() // some file systems have no locks; writes are still atomic
	return func() { _ = lock.Unlock() }, nil
}

// Names lists the stored contexts, without Local.
func (c *Store) Names() ([]string, error) {
	entries, err := os.ReadDir(filepath.Dir(c.File("x")))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".json"); ok {
			names = append(names, name)
		}
	}
	return names, nil
}

// Current returns the context that `orch context use` has set.
func (c *Store) Current() (string, error) {
	data, err := input.ReadFile(c.currentFile(), input.MaxText)
	if errors.Is(err, fs.ErrNotExist) {
		return Local, nil
	}
	return strings.TrimSpace(string(data)), err
}

// Use sets the current context.
func (c *Store) Use(name string) error {
	if name == Local {
		if err := os.Remove(c.currentFile()); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if _, err := c.Load(name); err != nil {
		return err
	}
	return WriteFile(c.currentFile(), []byte(name+"\n"))
}

// Remove deletes a context. If it was the current one, Local becomes current.
func (c *Store) Remove(name string) error {
	unlock, err := c.lock(name)
	if err != nil {
		return err
	}
	defer unlock()
	if current, err := c.Current(); err != nil || current == name {
		if err := errors.Join(err, c.Use(Local)); err != nil {
			return err
		}
	}
	return os.Remove(c.File(name))
}

// WriteFile replaces a file atomically. Only its owner can read it.
func WriteFile(path string, data []byte) error {
	if err := atomicfile.Write(path, data, atomicfile.Options{Sync: true}); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
