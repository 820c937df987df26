package rpc

import (
	"context"
	"crypto/x509"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// A manager has renewed its certificate, and the old one no longer counts. The caller still has an idle connection from before.
func TestStreamAfterARotation(t *testing.T) {
	c := newCluster(t)
	var own atomic.Pointer[pki.Credentials]
	own.Store(c.issue(t, api.RoleManager, time.Now()))
	manager := start(t, &Security{Credentials: own.Load, Now: time.Now}, func(m *Mux) {
		ServeStream(m, pingStream(api.CallEvents.Path), func(_ context.Context, p *ping, send func(*ping) error) error { return send(p) })
	})
	var state atomic.Pointer[api.Snapshot]
	caller := c.node(t, api.RoleManager)
	caller.State = state.Load
	client := NewPool(caller).Manager(manager.addr)
	if _, err := call(t, client, api.CallReport.Path); err != nil {
		t.Fatal(err)
	}

	renewed := c.issue(t, api.RoleManager, time.Now())
	own.Store(renewed)
	root, err := x509.ParseCertificate(c.root)
	if err != nil {
		t.Fatal(err)
	}
	state.Store(&api.Snapshot{Cluster: &api.Cluster{Distrust: &api.Distrust{
		Authorities: []api.Fingerprint{api.FingerprintOf(root.RawSubjectPublicKeyInfo)},
		Spared:      []api.Fingerprint{api.FingerprintOf(renewed.Certificate.Certificate[0])},
	}}})

	messages := 0
	err = Follow(deadline(t), client, pingStream(api.CallEvents.Path), &ping{}, func(*ping) error {
		messages++
		return nil
	})
	if err != nil || messages != 1 {
		t.Errorf("the stream has %d messages, want 1: %v", messages, err)
	}
}
