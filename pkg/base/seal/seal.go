// Package seal encrypts the managers' data on disk. A copy of the disk is useless without the key.
//
// Records and streams use AES-256-GCM. Each Box and each stream has its own key, derived from a
// manager's data key and a random salt. So nonces are simple counters, and a data key can encrypt
// any amount of data.
package seal

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
)

const (
	keySize  = 32
	saltSize = 16
	tagSize  = 16
	idSize   = 4
)

// magic is the prefix of all encrypted data. No JSON and no MessagePack of Raft starts with it, and
// so no data of versions before 0.1, which did not encrypt.
var magic = []byte("\x00orch1")

// HeadSize is the size of the head of records and streams: magic, the key's ID, the salt.
const HeadSize = 6 + idSize + saltSize

// ErrKey means that the data was encrypted with a key that the ring lacks.
var ErrKey = errors.New("the key is missing")

var errDamaged = errors.New("damaged, or from another place")

// Sealed reports whether data starts like a record or a stream.
func Sealed(data []byte) bool { return bytes.HasPrefix(data, magic) }

// Box encrypts and decrypts records. It is safe for concurrent use.
type Box struct {
	ring  *Ring
	head  []byte
	aead  cipher.AEAD
	count atomic.Uint64
}

// NewBox returns a Box that encrypts with the ring's newest key.
func (r *Ring) NewBox() *Box {
	head, aead := r.begin()
	return &Box{ring: r, head: head, aead: aead}
}

const counterSize = 8

// Seal encrypts a record. Open needs the same context, so that no record can replace another.
func (b *Box) Seal(plain, context []byte) []byte {
	count := b.count.Add(1)
	out := make([]byte, 0, HeadSize+counterSize+len(plain)+tagSize)
	out = append(out, b.head...)
	out = binary.BigEndian.AppendUint64(out, count)
	return b.aead.Seal(out, nonce(count), plain, context)
}

// Open decrypts a record.
func (b *Box) Open(sealed, context []byte) ([]byte, error) {
	if !Sealed(sealed) || len(sealed) < HeadSize+counterSize+tagSize {
		return nil, fmt.Errorf("open sealed record: %w", errDamaged)
	}
	aead, err := b.ring.aead([HeadSize]byte(sealed))
	if err != nil {
		return nil, fmt.Errorf("open sealed record: %w", err)
	}
	count := binary.BigEndian.Uint64(sealed[HeadSize:])
	plain, err := aead.Open(nil, nonce(count), sealed[HeadSize+counterSize:], context)
	if err != nil {
		return nil, fmt.Errorf("open sealed record: %w", errDamaged)
	}
	return plain, nil
}

// Current reports whether a record or a stream was encrypted with the ring's newest key.
func (r *Ring) Current(sealed []byte) bool {
	return Sealed(sealed) && len(sealed) >= HeadSize && r.keys[0].id() == [idSize]byte(sealed[len(magic):])
}

// begin returns the head and the cipher of a new Box or stream.
func (r *Ring) begin() ([]byte, cipher.AEAD) {
	id, salt := r.keys[0].id(), random(r.rand, saltSize)
	head := append(append(bytes.Clone(magic), id[:]...), salt...)
	return head, derive(r.keys[0], salt)
}

// aead returns the cipher for records and streams with that head.
func (r *Ring) aead(head [HeadSize]byte) (cipher.AEAD, error) {
	id := [idSize]byte(head[len(magic):])
	for _, k := range r.keys {
		if k.id() == id {
			return derive(k, head[len(magic)+idSize:]), nil
		}
	}
	return nil, fmt.Errorf("encrypted with key %x: %w", id, ErrKey)
}

// derive returns the cipher of a key and a salt.
func derive(key, salt []byte) cipher.AEAD {
	sub := must(hkdf.Key(sha256.New, key, salt, "orch seal", keySize))
	return must(cipher.NewGCM(must(aes.NewCipher(sub))))
}

// must is for the steps of derive, which fail only for wrong sizes.
func must[T any](value T, err error) T {
	if err != nil {
		panic(fmt.Sprintf("make a cipher: %v", err))
	}
	return value
}

// nonce returns a counter as a nonce for GCM, 96 bits.
func nonce(count uint64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 4, 12), count)
}
