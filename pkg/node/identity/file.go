package identity

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/pki"
)

// File owns the identity of one node. A change is written first and visible to readers
// afterwards, so that memory and disk agree; Draft is the one exception.
type File struct {
	dir string // the node's state directory

	// mu is held while the file is written, and for each change of id. Get takes no lock: every connection
	// between nodes needs the identity, also while the disk is busy.
	mu    sync.Mutex
	id    atomic.Pointer[Identity]
	draft bool     // id is not written before Keep
	keys  *keyring // of the Raft state; nil before Unlock
}

// Load reads the identity in a state directory. A node without one gets a new ID and key.
func Load(dir string) (*File, error) {
	f := &File{dir: dir}
	data, err := os.ReadFile(f.path())
	if errors.Is(err, os.ErrNotExist) {
		fresh, err := New()
		if err != nil {
			return nil, err
		}
		return f, f.write(fresh)
	}
	if err != nil {
		return nil, fmt.Errorf("read the node's identity: %w", err)
	}
	id, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("the node's identity in %s is damaged (%v): restore the file, or delete only that file to make this a new node", f.path(), err)
	}
	f.id.Store(&id)
	return f, nil
}

func (f *File) path() string { return filepath.Join(f.dir, "node.json") }

// RaftDir is the directory of a manager's Raft state and its keys.
func (f *File) RaftDir() string { return filepath.Join(f.dir, "raft") }

// Get returns a copy of the identity.
func (f *File) Get() Identity { return *f.id.Load() }

// Credentials are what the node authenticates with; nil while it is in no cluster or locked.
func (f *File) Credentials() *pki.Credentials { return f.Get().credentials }

// Epoch is the epoch of the Raft group that the node belongs to.
func (f *File) Epoch() uint64 { return f.Get().Epoch }

// Update changes the identity. If the new identity cannot be written, the old one stays.
func (f *File) Update(change func(*Identity)) error {
	return f.update(func(id *Identity) error { change(id); return nil })
}

// Certify is Identity.Certify for the file's identity.
func (f *File) Certify(key []byte, issued api.Certificate) error {
	return f.update(func(id *Identity) error { return id.Certify(key, issued) })
}

func (f *File) update(change func(*Identity) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.Get()
	if err := change(&next); err != nil {
		return err
	}
	if f.draft {
		f.id.Store(&next)
		return nil
	}
	return f.write(next)
}

// Draft replaces the identity in memory alone until Keep. A node that joins a cluster needs
// its new credentials early, but must be its old self after a crash.
func (f *File) Draft(id Identity) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.id.Store(&id)
	f.draft = true
}

// Keep writes a draft. Without one it does nothing.
func (f *File) Keep() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.draft {
		return nil
	}
	return f.write(f.Get())
}

// write requires f.mu. A crash leaves the old file or the new one.
func (f *File) write(id Identity) error {
	data, err := id.encode()
	if err != nil {
		return err
	}
	if err := writeFile(f.path(), data); err != nil {
		return err
	}
	f.id.Store(&id)
	f.draft = false
	return nil
}

// writeFile replaces a file atomically. Only root can read the file.
func writeFile(path string, data []byte) error {
	if err := atomicfile.Write(path, data, atomicfile.Options{Sync: true, KeepMode: true}); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Unlock returns the keys of the Raft state, and decrypts a sealed identity with them. A new manager
// gets new keys. With autolock it fails with seal.ErrLocked without the unlock key, and with
// seal.ErrWrongKey with a wrong one. The first call needs the unlock key, later ones remember it.
func (f *File) Unlock(key seal.UnlockKey) (*seal.Ring, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if key == nil && f.keys != nil {
		key = f.keys.under
	}
	keys, err := openKeyring(f.RaftDir(), key)
	if err != nil {
		return nil, err
	}
	id := f.Get()
	if err := id.open(keys.ring); err != nil {
		return nil, err
	}
	f.id.Store(&id)
	f.keys = keys
	return keys.ring, nil
}

// LockWith encrypts the keys of the Raft state with the cluster's unlock key, and the node's
// secrets with those keys. A nil key ends the encryption of both. It reports whether the
// unlock key is another one than before.
func (f *File) LockWith(key seal.UnlockKey) (changed bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if key == nil && f.Get().ring != nil { // first, while the keys that decrypt it are readable
		if err := f.sealWith(nil); err != nil {
			return false, err
		}
	}
	changed, err = f.keys.lockWith(key)
	if err == nil && key != nil && (changed || f.Get().ring == nil) {
		err = f.sealWith(f.keys.ring)
	}
	return changed, err
}

func (f *File) sealWith(ring *seal.Ring) error {
	next := f.Get()
	next.ring = ring
	return f.write(next)
}

// DropOldKeys removes replaced keys of the Raft state. Call it when the Raft state is
// encrypted with the newest one.
func (f *File) DropOldKeys() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Get().ring != nil {
		if err := f.write(f.Get()); err != nil { // encrypted with the newest key
			return err
		}
	}
	return f.keys.dropOld()
}
