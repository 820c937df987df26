package acme

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

const (
	// askInterval is the interval at which the authority is asked when to renew (RFC 9773, 4.3). The
	// authority may ask for an early renewal, for instance before it revokes certificates.
	askInterval = 6 * time.Hour
	// askPause is the time between two such questions.
	askPause = 100 * time.Millisecond
)

// followRenewals keeps the certificates' renewal times as the authority wants them.
func (m *Manager) followRenewals(ctx context.Context) {
	for wait.Sleep(ctx, m.asking) {
		snap := m.State.Snapshot()
		if snap.IsRehearsal() {
			return
		}
		for _, name := range certs.Names(snap) {
			if state := certs.State(snap, name.Host); state.PEM != nil && state.Issuer == name.Issuer && name.Issuer != api.IssuerCluster {
				m.askRenewal(ctx, name, &state)
			}
			if ctx.Err() != nil {
				return
			}
		}
	}
}

// askRenewal asks the authority when to renew a certificate. It replaces the stored time if that is
// outside the authority's window.
func (m *Manager) askRenewal(ctx context.Context, name certs.Name, state *api.CertificateState) {
	client, _, err := m.login(ctx)
	leaf := leafOf(state.PEM)
	if err != nil || leaf == nil || client.Directory != name.Issuer {
		return
	}
	info, err := client.GetRenewalInfo(ctx, leaf)
	if err != nil {
		m.Log.Debug("cannot ask when to renew a certificate", "name", name.Host, "err", err)
		return
	}
	window, at := info.SuggestedWindow, info.SelectedTime
	if (state.RenewAt.Before(window.Start) || state.RenewAt.After(window.End)) && !at.Equal(state.RenewAt) {
		m.Log.Info("the CA wants a certificate renewed at another time", "name", name.Host, "at", at, "why", info.ExplanationURL)
		_ = m.update(ctx, name.Host, func(s *api.CertificateState) {
			if bytes.Equal(s.PEM, state.PEM) { // not replaced meanwhile
				s.RenewAt = at
			}
		})
	}
	wait.Sleep(ctx, askPause)
}

// leafOf returns the first certificate of a chain, or nil.
func leafOf(chain []byte) *x509.Certificate {
	block, _ := pem.Decode(chain)
	if block == nil {
		return nil
	}
	leaf, _ := x509.ParseCertificate(block.Bytes)
	return leaf
}
