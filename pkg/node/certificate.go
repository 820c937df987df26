package node

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/signer"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// clusterCheck is the interval at which the node compares its role, its certificate and the
	// trusted authorities with the cluster's state.
	clusterCheck = time.Second
	retryDelay   = 5 * time.Second
	renewTimeout = 10 * time.Second
	// clockTimeout limits the wait for another manager, which may be down.
	clockTimeout = time.Second
)

// followCluster keeps the node's role, certificate and trusted authorities as the cluster wants
// them.
func (m *member) followCluster(ctx context.Context) error {
	c := m.certificate()
	var named sync.Once
	for pause := time.Duration(0); wait.Sleep(ctx, pause); {
		view := m.view()
		if view != nil && view.Nodes[m.self.Node] != nil {
			named.Do(func() { m.warnRenamed(view.Nodes[m.self.Node].Hostname) })
		}
		if err := m.certifySelf(ctx); err != nil && ctx.Err() == nil {
			m.log.Error("this manager cannot replace its expired certificate", "err", err)
		}
		err := m.followRole(view)
		if err == nil && !c.due(view, time.Now()) {
			err = c.followRoots(view)
		} else if err == nil {
			if err = c.renew(ctx, view); err == nil {
				m.infoChanged()
				err = m.followRole(view) // the certificate may name another role
			}
		}
		pause = clusterCheck
		if err != nil && ctx.Err() == nil {
			m.log.Error("cannot update this node's role or certificate; other nodes refuse an expired one", "ends", m.id.Credentials().Expires(), "err", err)
			if !c.changesRole(view) { // else the managers refuse until they have released this one
				pause = retryDelay
			}
		}
	}
	return nil
}

// certificate renews a node's certificate.
type certificate struct {
	base
	self     identity.Self
	managers *agent.Directory
}

func (m *member) certificate() *certificate {
	return &certificate{base: m.base, self: m.self, managers: m.managers}
}

// due reports whether the node needs a new certificate. It does when two thirds of the
// certificate's life are over, when the cluster's setting is a shorter life, when the node's role
// has changed, and when another authority signs.
func (c *certificate) due(view *api.Snapshot, now time.Time) bool {
	own := c.id.Credentials()
	if !now.Before(own.RenewAt()) {
		return true
	}
	if roleOf(view, c.self.Node) == "" || view.Cluster == nil {
		return false
	}
	const rounding = time.Second // of times in certificates
	long := own.Life() > view.Cluster.CertificateLife+rounding && view.Cluster.Issuer().External == nil
	return long || c.changesRole(view) || view.Cluster.Issuer().ID() != own.Issuer
}

// changesRole reports whether the node's role differs from the one in its certificate.
func (c *certificate) changesRole(view *api.Snapshot) bool {
	role := roleOf(view, c.self.Node)
	return role != "" && role != c.id.Credentials().Identity.Role
}

// followRoots makes the node trust the cluster's authorities. A replaced one is dropped.
func (c *certificate) followRoots(view *api.Snapshot) error {
	id := c.id.Get()
	if view == nil || view.Cluster == nil || slices.EqualFunc(id.Roots, view.Cluster.Roots(), bytes.Equal) {
		return nil
	}
	return c.use(id.Key, api.Certificate{Node: id.Certificate, Chain: view.Cluster.Chain(), Roots: view.Cluster.Roots()})
}

// use writes a certificate. New connections use it. Open ones stay until the cluster distrusts their authority.
func (c *certificate) use(key []byte, issued api.Certificate) error {
	if err := c.id.Certify(key, issued); err != nil {
		return err
	}
	c.peers.Reset()
	own := c.id.Credentials()
	c.log.Info("new certificate", "role", own.Identity.Role, "until", own.Expires(), "authorities", len(issued.Roots))
	return nil
}

// renew gets a certificate for a new key from a manager.
func (c *certificate) renew(ctx context.Context, view *api.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	key, err := pki.NewKey(rand.Reader)
	if err != nil {
		return err
	}
	request, err := pki.Request(key)
	if err != nil {
		return err
	}
	manager := c.managers.Addr()
	issued, err := rpc.Do(ctx, c.peers.Manager(manager), api.CallRenew, &api.RenewRequest{Request: request})
	if err != nil {
		return fmt.Errorf("renew the certificate: ask %s: %w", manager, err)
	}
	renewed, err := pki.NewCredentials(key, *issued)
	if err != nil {
		return err
	}
	err = c.check(renewed, view)
	if err == nil && manager == c.apiAddr(c.self) {
		err = c.checkBegunElsewhere(ctx, renewed.Certificate.Leaf, view)
	}
	if err != nil {
		return fmt.Errorf("renew the certificate: %s: %w", manager, err)
	}
	if renewed.Identity.Role == api.RoleManager && c.id.Get().Role != api.RoleManager {
		// A new manager must know the epoch of the Raft group that it joins.
		if err := c.id.Update(func(id *identity.Identity) { id.Epoch = view.Cluster.Epoch }); err != nil {
			return err
		}
	}
	return c.use(key, *issued)
}

// check refuses a certificate that would cut the node off from the others.
func (c *certificate) check(renewed *pki.Credentials, view *api.Snapshot) error {
	if err := checkBegun(renewed.Certificate.Leaf, time.Now()); err != nil {
		return err
	}
	known := view != nil && view.Cluster != nil
	// A manager that lags signs with an authority that others no longer trust. A manager that is
	// ahead signs with one that this node does not trust yet.
	if known && renewed.Issuer != view.Cluster.Issuer().ID() {
		return errors.New("the manager and this node know different authorities")
	}
	if !known && renewed.Identity.Role == api.RoleManager && c.id.Get().Role != api.RoleManager {
		return errors.New("this node is to be a manager, and has not heard of the cluster's state yet")
	}
	return nil
}

// checkBegunElsewhere is checkBegun by the clock of another manager. A manager that issues its
// own certificate has compared its clock only with itself. Without another manager there is
// nobody to refuse the certificate.
func (c *certificate) checkBegunElsewhere(ctx context.Context, renewed *x509.Certificate, view *api.Snapshot) error {
	if view == nil {
		return nil
	}
	for _, other := range view.Managers() {
		if other.ID == c.self.Node {
			continue
		}
		ask, cancel := context.WithTimeout(ctx, clockTimeout)
		clock, err := rpc.Do(ask, c.peers.Node(other), api.CallClock, &api.Empty{})
		cancel()
		if err == nil {
			return checkBegun(renewed, clock.Now)
		}
	}
	return nil
}

// checkBegun refuses a certificate that is not valid yet: every node would refuse it.
func checkBegun(c *x509.Certificate, now time.Time) error {
	if early := c.NotBefore.Sub(now); early > 0 {
		return api.Errorf(api.CodeUnavailable, "the manager's certificate for this node is valid only in %v: its clock is ahead, or this machine's is behind", early.Round(time.Second))
	}
	return nil
}

// newAuthority returns the certificate authority of a new cluster: the given external one, or
// a new one.
func newAuthority(clusterID string, given *api.Authority) (api.Authority, error) {
	if given == nil {
		authority, err := pki.NewAuthority(rand.Reader, clusterID, time.Now())
		if err != nil {
			return api.Authority{}, err
		}
		return authority.Store()
	}
	if given.External == nil || given.Key != nil {
		return api.Authority{}, api.Errorf(api.CodeInvalid, "a new cluster creates its own CA: only an external one can be given")
	}
	return *given, given.External.Validate()
}

// certifyFirst issues a certificate for a cluster's only manager. An external authority asks
// for a client certificate; the manager has none yet, so the user provides one.
func certifyFirst(ctx context.Context, id *identity.Identity, cluster *api.Cluster, shown *api.CACredentials) error {
	request, err := pki.Request(id.Key)
	if err != nil {
		return err
	}
	self := pki.Identity{Cluster: cluster.ID, Role: id.Role, Node: id.Node}
	var certificate []byte
	if issuer := cluster.Issuer(); issuer.External == nil {
		var authority *pki.Authority
		if authority, err = pki.LoadAuthority(*issuer); err == nil {
			certificate, err = authority.Issue(rand.Reader, request, self, cluster.CertificateLife, time.Now())
		}
	} else {
		var client *tls.Certificate
		if len(shown.ClientCert) > 0 {
			pair, err := tls.X509KeyPair(shown.ClientCert, shown.ClientKey)
			if err != nil {
				return api.Errorf(api.CodeInvalid, "the client certificate for the external CA: %v", err)
			}
			client = &pair
		}
		certificate, err = signExternally(ctx, issuer, client, request, self)
	}
	if err != nil {
		return err
	}
	return id.Certify(id.Key, api.Certificate{Node: certificate, Chain: cluster.Chain(), Roots: cluster.Roots()})
}

// signExternally has an external authority sign a request, and checks the certificate. client
// authenticates this manager; nil: nothing does.
func signExternally(ctx context.Context, authority *api.Authority, client *tls.Certificate, request []byte, id pki.Identity) ([]byte, error) {
	certificate, err := signer.Sign(ctx, authority.External, authority.Certificate, client, signer.Request{
		CSR: request, CommonName: string(id.Node), Hosts: id.Hosts(),
	})
	if err != nil {
		return nil, err
	}
	if err := pki.CheckIssued(certificate, request, authority.Certificate, id, time.Now()); err != nil {
		return nil, fmt.Errorf("the external CA at %s: %w", authority.External.URL, err)
	}
	return certificate, nil
}
