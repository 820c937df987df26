package acme

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// session is the account at the authority in use.
type session struct {
	keyMu  sync.Mutex // for accountKey
	mu     sync.Mutex
	roots  string
	client *acme.Client
}

// login returns the account at the authority of the cluster's settings, and registers it first if necessary.
func (m *Manager) login(ctx context.Context) (*acme.Client, acme.Account, error) {
	s := &m.session
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, err := m.accountKey(ctx)
	if err != nil {
		return nil, acme.Account{}, err
	}
	settings := certs.Settings(m.State.Snapshot())
	directory := certs.Directory(&settings)
	if s.client == nil || s.client.Directory != directory || s.roots != string(settings.Roots) {
		if s.client, err = m.client(directory, settings.Roots); err != nil {
			return nil, acme.Account{}, err
		}
		s.roots = string(settings.Roots)
	}
	account := acme.Account{Location: stored.URL, TermsOfServiceAgreed: true}
	if settings.Email != "" {
		account.Contact = []string{"mailto:" + settings.Email}
	}
	if account.PrivateKey, err = readKey(stored.Key); err != nil {
		return nil, acme.Account{}, err
	}
	known := stored.Directory == directory && stored.URL != ""
	switch {
	case !known: // an authority that knows the key returns its account
		account.Location = ""
		if err = m.bind(ctx, s.client, &account, settings.External); err == nil {
			account, err = s.client.NewAccount(ctx, account)
		}
	case stored.Email != settings.Email:
		account, err = s.client.UpdateAccount(ctx, account)
		account.Location = stored.URL
	default:
		return s.client, account, nil
	}
	if err != nil {
		return nil, acme.Account{}, fmt.Errorf("register at the CA: %w", err)
	}
	m.Log.Info("the CA knows the cluster's account", "account", account.Location)
	err = m.changeAccount(ctx, stored.Key, func(a *api.ACMEAccount) { certs.Registered(a, &settings, account.Location, m.Now()) })
	return s.client, account, err
}

// bind adds the external account, if there is one, to an account that is about to be registered.
func (m *Manager) bind(ctx context.Context, client *acme.Client, account *acme.Account, external api.ExternalAccount) error {
	if external.KeyID == "" {
		return nil
	}
	key, err := certs.ExternalKey(m.State.Snapshot(), external)
	if err != nil {
		return err
	}
	return account.SetExternalAccountBinding(ctx, client, acme.EAB{KeyID: external.KeyID, MACKey: key})
}

// keepAccount replaces the account as soon as that is due, so that the front doors stop confirming its tokens. It
// creates no first account: a cluster may never need one.
func (m *Manager) keepAccount(ctx context.Context) {
	snap := m.State.Snapshot()
	account := certs.Account(snap)
	if account == nil || !certs.MustReplace(snap, account) {
		return
	}
	if _, err := m.accountKey(ctx); err != nil && ctx.Err() == nil {
		m.Log.Warn("cannot replace the key of the account at the CA", "err", err)
	}
}

// accountKey returns the account that orders may use. It first stores a new key if there is none, or if the stored
// one must be replaced. The same commit gives the key's thumbprint to the front doors.
func (m *Manager) accountKey(ctx context.Context) (account *api.ACMEAccount, err error) {
	m.session.keyMu.Lock() // one key, though several names may need it
	defer m.session.keyMu.Unlock()
	account, changes, err := m.planAccount(m.State.Snapshot())
	if err != nil || len(changes) == 0 {
		return account, err
	}
	_, err = m.State.CommitPlan(ctx, func(snap *api.Snapshot) (changes []api.Change, err error) {
		account, changes, err = m.planAccount(snap)
		return changes, err
	})
	return account, err
}

// planAccount returns the account that orders may use, and the changes that must be committed first.
func (m *Manager) planAccount(snap *api.Snapshot) (account *api.ACMEAccount, changes []api.Change, err error) {
	account, now := certs.Account(snap), m.Now()
	if account == nil || certs.MustReplace(snap, account) {
		key, err := m.newKey()
		if err != nil {
			return nil, nil, err
		}
		account = certs.NewAccount(snap, key, now)
		changes = append(certs.WithoutOrders(snap, now), certs.WriteAccount(snap, account, now))
	}
	key, err := readKey(account.Key)
	if err != nil {
		return nil, nil, err
	}
	thumbprint, err := (&acme.Account{PrivateKey: key}).Thumbprint()
	if err != nil {
		return nil, nil, err
	}
	if cluster, settings := *snap.Cluster, certs.Settings(snap); settings.Thumbprint != thumbprint {
		settings.Thumbprint = thumbprint
		cluster.HTTP = &settings
		changes = append(changes, api.Change{Cluster: &cluster})
	}
	return account, changes, nil
}

// errSuperseded ends work for an account or an order that has been replaced meanwhile.
var errSuperseded = errors.New("the account or the order has been replaced")

// changeAccount changes the stored account, if it still has this key.
func (m *Manager) changeAccount(ctx context.Context, key []byte, change func(*api.ACMEAccount)) error {
	_, err := m.State.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		account := certs.Account(snap)
		if account == nil || !bytes.Equal(account.Key, key) {
			return nil, errSuperseded
		}
		change(account)
		return []api.Change{certs.WriteAccount(snap, account, m.Now())}, nil
	})
	return err
}

// forgetAccount makes the next attempt register again: the authority does not know the account any more.
func (m *Manager) forgetAccount(ctx context.Context, key []byte) {
	if err := m.changeAccount(ctx, key, func(a *api.ACMEAccount) { a.URL = "" }); err != nil {
		m.Log.Debug("cannot forget the account at the CA", "err", err)
	}
}

// requestTimeout limits each request to the authority.
const requestTimeout = 30 * time.Second

// client returns a client for the authority at a directory URL. roots has the trusted CA certificates
// (PEM); nil selects the system's.
func (m *Manager) client(directory string, roots []byte) (*acme.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if len(roots) > 0 {
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(roots) {
			return nil, errors.New("the roots in the front door's settings are no PEM certificates")
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	}
	return &acme.Client{
		Directory: directory, UserAgent: "orch",
		HTTPClient: &http.Client{Timeout: requestTimeout, Transport: patient{transport}},
	}, nil
}

// newKey returns a new private key as PEM.
func (m *Manager) newKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), m.Rand)
	if err != nil {
		return nil, fmt.Errorf("create a private key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

func readKey(data []byte) (crypto.Signer, error) {
	if block, _ := pem.Decode(data); block != nil {
		if key, err := x509.ParsePKCS8PrivateKey(block.Bytes); err == nil {
			if signer, ok := key.(crypto.Signer); ok {
				return signer, nil
			}
		}
	}
	return nil, errors.New("a stored private key is damaged") // without details of the key
}
