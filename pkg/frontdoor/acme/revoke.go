package acme

import (
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

const (
	// doorPatience limits the wait for front doors that are silent, or still serve a compromised certificate.
	doorPatience = 2 * time.Minute
	// doorInterval is the time between two looks at those front doors.
	doorInterval = time.Second
	// handshakeTimeout limits a look at one front door.
	handshakeTimeout = 2 * time.Second
)

// revokeAll revokes the certificates that are due. It returns how long to wait if nothing changes.
func (m *Manager) revokeAll(ctx context.Context, planner *certs.Planner) time.Duration {
	pause := time.Hour
	for _, r := range planner.Revocations(m.State.Snapshot()) {
		switch now := m.Now(); {
		case ctx.Err() != nil:
			return pause
		case now.After(r.NotAfter): // nobody accepts it any more, and authorities refuse to revoke it
			m.recordRevocation(ctx, &r, nil)
		case r.RetryAt.After(now):
			pause = min(pause, r.RetryAt.Sub(now))
		case now.Sub(r.Since).Abs() < doorPatience && m.mayServe(ctx, &r): // a clock may have been set back
			pause = min(pause, doorInterval)
		default:
			m.recordRevocation(ctx, &r, m.tryRevocation(ctx, &r))
		}
	}
	return pause
}

// mayServe reports whether a front door shows the certificate to clients, or does not answer. Nodes that are
// down do not count.
func (m *Manager) mayServe(ctx context.Context, r *certs.Revocation) bool {
	snap, leaf := m.State.Snapshot(), leafOf(r.PEM)
	if leaf == nil {
		return false
	}
	for _, t := range snap.Tasks {
		node := snap.Nodes[t.NodeID]
		if !t.Spec.Door || !t.IsReady() {
			continue
		}
		if node == nil || node.State != api.NodeReady {
			continue
		}
		if shown, err := m.shownAt(ctx, node.Addr, r.Host); err != nil || bytes.Equal(shown, leaf.Raw) {
			return true
		}
	}
	return false
}

// shownAt returns the certificate (DER) that a node shows for a host name. It is nil if the front door refuses the name.
func (m *Manager) shownAt(ctx context.Context, node netip.Addr, host string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{
		ServerName:         strings.Replace(host, "*", "orch-wildcard-check", 1),
		InsecureSkipVerify: true, //nolint:gosec // the certificate is only compared, and nothing is sent
	}}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(node.String(), m.tlsPort))
	if alert, is := errors.AsType[*net.OpError](err); is && alert.Op == "remote error" { // crypto/tls has no type for a peer's alert
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Raw, nil
}

// tryRevocation asks the authority to revoke a certificate. It returns the attempts after a failure, and otherwise nil.
func (m *Manager) tryRevocation(ctx context.Context, r *certs.Revocation) *api.ACMEAttempts {
	request := &attempt{}
	err := m.revoke(context.WithValue(ctx, attemptKey{}, request), r)
	if err == nil {
		m.Log.Info("the CA has revoked a former certificate", "name", r.Host)
		return nil
	}
	problem := fmt.Sprintf("the CA %s has not revoked the former certificate, which is valid until %s: %s", nameOf(r.Directory), r.NotAfter.Format(time.DateOnly), reasonOf(err))
	failed := certs.Attempted(r.ACMEAttempts, problem, request.retryAfter, m.Now())
	return &failed
}

// revoke sends the request, signed with the certificate's own key (RFC 8555, 7.6). That works after the account
// has been replaced, and proves the compromise to the authority.
func (m *Manager) revoke(ctx context.Context, r *certs.Revocation) error {
	pair, err := tls.X509KeyPair(r.PEM, r.PEM)
	if err != nil {
		return fmt.Errorf("read the stored certificate: %w", err)
	}
	client, err := m.client(r.Directory, certs.Roots(m.State.Snapshot(), r.Directory))
	if err != nil {
		return err
	}
	defer client.HTTPClient.CloseIdleConnections()
	key := pair.PrivateKey.(crypto.Signer)
	err = client.RevokeCertificate(ctx, acme.Account{}, pair.Leaf, key, acme.ReasonKeyCompromise)
	if isProblem(err, acme.ProblemTypeBadRevocationReason) {
		err = client.RevokeCertificate(ctx, acme.Account{}, pair.Leaf, key, acme.ReasonUnspecified)
	}
	if isProblem(err, acme.ProblemTypeAlreadyRevoked) { // for instance by a former leader
		return nil
	}
	return err
}

// recordRevocation stores the failed attempts of a revocation. Nil removes the revocation.
func (m *Manager) recordRevocation(ctx context.Context, r *certs.Revocation, failed *api.ACMEAttempts) {
	_ = m.update(ctx, r.Host, func(s *api.CertificateState) { // it fails only if the next leader continues
		at := slices.IndexFunc(s.Revocations, func(stored api.Revocation) bool { return bytes.Equal(stored.PEM, r.PEM) })
		switch {
		case at < 0:
		case failed == nil:
			s.Revocations = slices.Delete(s.Revocations, at, at+1)
		default:
			s.Revocations[at].ACMEAttempts = *failed
		}
	})
}
