package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// laterAuthorityMemory is how long MetLaterAuthority stays true. A node without a leader calls the managers more often.
const laterAuthorityMemory = time.Minute

// MetLaterAuthority reports whether a manager has just shown a certificate from a CA that has probably replaced this
// node's. Nothing can verify that certificate, so the result may explain a failure, but must decide nothing.
func (s *Security) MetLaterAuthority() bool {
	met := s.metLaterAuthority.Load()
	return met != nil && s.Now().Sub(*met) < laterAuthorityMemory
}

// noteLaterAuthority remembers a failed handshake for MetLaterAuthority.
func (s *Security) noteLaterAuthority(err error) {
	if own := s.Credentials(); own != nil && showsLaterAuthority(err, own) {
		s.metLaterAuthority.Store(new(s.Now()))
	}
}

// showsLaterAuthority reports whether a handshake has failed because a manager of the same cluster has a certificate
// that is newer than the caller's, and from an unknown CA.
func showsLaterAuthority(err error, own *pki.Credentials) bool {
	failure, isUnverified := errors.AsType[*tls.CertificateVerificationError](err)
	if !isUnverified || !errors.As(err, new(x509.UnknownAuthorityError)) {
		return false
	}
	shown := failure.UnverifiedCertificates[0]
	peer, _ := pki.IdentityOf(shown) // a stranger's identity is empty
	isManager := peer.Cluster == own.Identity.Cluster && peer.Role == api.RoleManager
	return isManager && shown.NotBefore.After(own.Certificate.Leaf.NotBefore)
}
