package api

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"slices"
	"time"
)

// Fingerprint is the SHA-256 of a certificate or of a public key, in hexadecimal.
type Fingerprint string

// FingerprintOf returns the fingerprint of a certificate or a public key in DER.
func FingerprintOf(der []byte) Fingerprint {
	digest := sha256.Sum256(der)
	return Fingerprint(hex.EncodeToString(digest[:]))
}

// KeyFingerprint identifies the authority's key. It is empty if the certificate is unreadable.
func (a *Authority) KeyFingerprint() Fingerprint {
	certificate, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return ""
	}
	return FingerprintOf(certificate.RawSubjectPublicKeyInfo)
}

// Proof describes the verified certificate with which a node or a user has authenticated.
// The zero Proof stands for a caller without a certificate.
type Proof struct {
	Certificate Fingerprint
	// Signer is the key that has signed the certificate, and Root the key at the end of its chain.
	// They differ for a node that knows the next authority only by Rotation.Cross.
	Signer, Root Fingerprint
}

// Distrust names the authorities whose signature no longer counts, also on connections that are open.
// It begins with an urgent rotation, or at the end of an ordinary one, and lasts until the next rotation.
//
// Distrust lists the refused authorities, and not the trusted ones. So a node with an old state still accepts a newer authority.
type Distrust struct {
	Authorities []Fingerprint `json:"authorities"` // their keys
	// Successor is the key of the authority that replaces them.
	Successor Fingerprint `json:"successor"`
	// Spared are the certificates of these authorities that still count. In an urgent rotation, they belong to the
	// nodes that have answered at their addresses, and to the admin who has started it.
	Spared []Fingerprint `json:"spared,omitempty"`
}

// Refuses reports whether a certificate rests only on a distrusted authority. d may be nil.
func (d *Distrust) Refuses(p Proof) bool {
	switch {
	case d == nil, p == Proof{}, p.Signer == d.Successor:
		return false
	case slices.Contains(d.Spared, p.Certificate):
		return false
	}
	return slices.Contains(d.Authorities, p.Signer) || slices.Contains(d.Authorities, p.Root)
}

// Urgency is the part of a rotation whose old authority may be in an intruder's hands. Such a rotation does not wait
// for other users, nor for the nodes that did not answer at its start: Distrust has locked them out already.
type Urgency struct {
	// Admin has started the rotation, and has not shown a certificate of the next authority yet. Empty: no user is awaited.
	Admin NodeID `json:"admin,omitempty"`
	// Answered are the nodes whose certificates Distrust spares, sorted. Some may count as down, for example after a recovery.
	Answered []NodeID `json:"answered,omitempty"`
	// WorkersUntil is the deadline for workers, and for managers that are down. It is zero until all ready managers have renewed.
	WorkersUntil time.Time `json:"workersUntil,omitzero"`
}

// The longest waits of an urgent rotation.
const (
	UrgentWorkersWait = time.Minute
	UrgentAdminWait   = time.Hour
)
