package membership

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/hashicorp/memberlist"
)

// newKeyring returns a ring of keys. The first key encrypts.
func newKeyring(keys [][]byte) (*memberlist.Keyring, error) {
	if len(keys) == 0 {
		return nil, fmt.Errorf("gossip: no key")
	}
	for _, key := range keys {
		if err := memberlist.ValidateKey(key); err != nil {
			return nil, fmt.Errorf("gossip: key of %d bytes: %w", len(key), err)
		}
	}
	return memberlist.NewKeyring(keys, keys[0])
}

// SetKeys replaces the keys of the gossip. The first key encrypts; each key decrypts. A key is
// replaced in three steps, each on all nodes before the next: the new key after the old one, the
// new key before the old one, the new key alone. So all nodes understand each other at any time.
func (m *Members) SetKeys(keys [][]byte) error {
	if _, err := newKeyring(keys); err != nil {
		return err
	}
	for _, key := range keys {
		if err := m.ring.AddKey(key); err != nil {
			return fmt.Errorf("gossip: add a key: %w", err)
		}
	}
	if err := m.ring.UseKey(keys[0]); err != nil {
		return fmt.Errorf("gossip: use a key: %w", err)
	}
	// Start with the last key: RemoveKey moves the following keys while other goroutines read
	// them.
	for _, old := range slices.Backward(slices.Clone(m.ring.GetKeys())) {
		if slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, old) }) {
			continue
		}
		if err := m.ring.RemoveKey(old); err != nil {
			return fmt.Errorf("gossip: remove a key: %w", err)
		}
	}
	return nil
}
