package seal

import (
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Ring has a manager's data keys. The newest key encrypts; all keys decrypt. A Ring is immutable:
// WithNewKey and WithoutOldKeys return another one.
type Ring struct {
	keys []key // the newest first, at least one
	rand io.Reader
}

type key []byte

// id identifies a key without revealing it.
func (k key) id() [idSize]byte {
	sum := sha256.Sum256(append([]byte("orch key id"), k...))
	return [idSize]byte(sum[:])
}

// NewRing returns a ring with one new key. rand must not fail (crypto/rand.Reader).
func NewRing(rand io.Reader) *Ring { return &Ring{keys: []key{newKey(rand)}, rand: rand} }

func newKey(rand io.Reader) key { return random(rand, keySize) }

func random(rand io.Reader, size int) []byte {
	data := make([]byte, size)
	if _, err := io.ReadFull(rand, data); err != nil {
		panic("read randomness: " + err.Error())
	}
	return data
}

// WithNewKey returns the ring with an additional, newest key.
func (r *Ring) WithNewKey() *Ring {
	return &Ring{keys: append([]key{newKey(r.rand)}, r.keys...), rand: r.rand}
}

// WithoutOldKeys returns a ring with only the newest key.
func (r *Ring) WithoutOldKeys() *Ring { return &Ring{keys: r.keys[:1], rand: r.rand} }

// HasOldKeys reports whether the ring has more than one key.
func (r *Ring) HasOldKeys() bool { return len(r.keys) > 1 }

// stored is the file format of a ring: plain keys, or keys encrypted with an UnlockKey.
type stored struct {
	Version int    `json:"version"`
	Keys    []key  `json:"keys,omitempty"`
	Locked  []byte `json:"locked,omitempty"`
}

const ringVersion = 1

// ErrLocked means that a ring needs an unlock key.
var ErrLocked = errors.New("locked")

// ErrWrongKey means that the unlock key belongs to another ring.
var ErrWrongKey = errors.New("this is not the unlock key")

var ringContext = []byte("orch key ring")

// Encode encodes the ring for a file. An unlock key, if any, encrypts it.
func (r *Ring) Encode(under UnlockKey) ([]byte, error) {
	s := stored{Version: ringVersion, Keys: r.keys}
	if under != nil {
		plain, err := json.Marshal(r.keys)
		if err != nil {
			return nil, fmt.Errorf("encode key ring: %w", err)
		}
		s.Keys, s.Locked = nil, under.Ring(r.rand).NewBox().Seal(plain, ringContext)
	}
	data, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode key ring: %w", err)
	}
	return data, nil
}

// Locked reports whether an encoded ring needs an unlock key.
func Locked(data []byte) bool {
	var s stored
	return json.Unmarshal(data, &s) == nil && s.Locked != nil
}

// DecodeRing decodes the result of Encode. For a locked ring it fails with ErrLocked without an
// unlock key, and with ErrWrongKey with another one. Other rings ignore the unlock key.
func DecodeRing(data []byte, under UnlockKey, rand io.Reader) (*Ring, error) {
	var s stored
	if err := json.Unmarshal(data, &s); err != nil {
		return nil, fmt.Errorf("read key ring: %w", err)
	}
	if s.Version != ringVersion {
		return nil, fmt.Errorf("read key ring: it has version %d, this orch supports version %d: install the version of orch that wrote it, or a newer one", s.Version, ringVersion)
	}
	if s.Locked != nil {
		if under == nil {
			return nil, ErrLocked
		}
		plain, err := under.Ring(rand).NewBox().Open(s.Locked, ringContext)
		if errors.Is(err, ErrKey) {
			return nil, ErrWrongKey
		}
		if err == nil {
			err = json.Unmarshal(plain, &s.Keys)
		}
		if err != nil {
			return nil, fmt.Errorf("read key ring: %w", err)
		}
	}
	if len(s.Keys) == 0 || slices.ContainsFunc(s.Keys, func(k key) bool { return len(k) != keySize }) {
		return nil, fmt.Errorf("read key ring: %w", errDamaged)
	}
	return &Ring{keys: s.Keys, rand: rand}, nil
}

// UnlockKey is a user's key for locked rings. It is random, and needs no key stretching.
type UnlockKey []byte

// NewUnlockKey returns a new random key.
func NewUnlockKey(rand io.Reader) UnlockKey { return UnlockKey(newKey(rand)) }

const unlockPrefix = "orchkey1-"

var unlockText = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Text returns the key as text for users.
func (k UnlockKey) Text() string { return unlockPrefix + unlockText.EncodeToString(k) }

// ParseUnlockKey parses the result of Text. It ignores case and surrounding space.
func ParseUnlockKey(text string) (UnlockKey, error) {
	text, ok := strings.CutPrefix(strings.ToLower(strings.TrimSpace(text)), unlockPrefix)
	k, err := unlockText.DecodeString(text)
	if !ok || err != nil || len(k) != keySize {
		return nil, fmt.Errorf("this is not an unlock key, which consists of %s and %d more characters", unlockPrefix, unlockText.EncodedLen(keySize))
	}
	return k, nil
}

// Equal reports whether both keys are the same, or both nil.
func (k UnlockKey) Equal(o UnlockKey) bool { return bytes.Equal(k, o) }

// Ring returns a ring with this key alone.
func (k UnlockKey) Ring(rand io.Reader) *Ring { return &Ring{keys: []key{key(k)}, rand: rand} }
