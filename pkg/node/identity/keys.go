package identity

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/base/seal"
)

// keyring is the file with the keys of a manager's Raft state. The file lies beside that
// state, and is encrypted with the cluster's unlock key if autolock is on.
type keyring struct {
	path  string
	ring  *seal.Ring
	under seal.UnlockKey // nil: the keys are in the clear
}

// openKeyring reads the keys, or creates new ones if there is no file. It fails with
// seal.ErrLocked without the unlock key, and with seal.ErrWrongKey with a wrong one.
func openKeyring(raftDir string, under seal.UnlockKey) (*keyring, error) {
	k := &keyring{path: filepath.Join(raftDir, "keys.json")}
	data, err := os.ReadFile(k.path)
	if errors.Is(err, os.ErrNotExist) {
		return k, k.save(seal.NewRing(rand.Reader), nil)
	}
	if err != nil {
		return nil, fmt.Errorf("read the keys of the Raft state: %w", err)
	}
	if seal.Locked(data) {
		k.under = under
	}
	if k.ring, err = seal.DecodeRing(data, under, rand.Reader); err != nil {
		return nil, fmt.Errorf("%s: %w", k.path, err)
	}
	return k, nil
}

func (k *keyring) save(ring *seal.Ring, under seal.UnlockKey) error {
	data, err := ring.Encode(under)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(k.path), 0o700); err != nil {
		return fmt.Errorf("create the directory of the Raft state: %w", err)
	}
	if err := writeFile(k.path, data); err != nil {
		return err
	}
	k.ring, k.under = ring, under
	return nil
}

// dropOld removes all keys but the newest.
func (k *keyring) dropOld() error {
	if !k.ring.HasOldKeys() {
		return nil
	}
	return k.save(k.ring.WithoutOldKeys(), k.under)
}

// lockWith encrypts the keys with another unlock key, or none, and reports whether that is
// a change. A new unlock key brings a new data key, used from the next start on: an old copy
// of the file cannot decrypt later data.
func (k *keyring) lockWith(under seal.UnlockKey) (changed bool, err error) {
	if under.Equal(k.under) {
		return false, nil
	}
	ring := k.ring
	if under != nil {
		ring = ring.WithNewKey()
	}
	return true, k.save(ring, under)
}
