// Package expiry replaces the certificates of nodes that were off until these had expired. No server accepts
// an expired certificate, so the node cannot ask. The leader calls the node instead, at its recorded address.
package expiry

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	roundPause  = 2 * time.Second
	nodeTimeout = 15 * time.Second
	nodesAtOnce = 32
)

// Leader is the leader's part.
type Leader struct {
	// Absent returns the state, and the nodes that do not report. It returns no nodes unless this manager leads.
	Absent   func() (*api.Snapshot, []*api.Node)
	Certify  func(ctx context.Context, snap *api.Snapshot, request []byte, role api.Role, id api.NodeID) (*api.Certificate, error)
	Security *rpc.Security
	Log      *slog.Logger
}

// Run visits the absent nodes until ctx ends. It logs a node's failure once, until that changes.
func (l *Leader) Run(ctx context.Context) error {
	var logged map[api.NodeID]string
	for wait.Sleep(ctx, roundPause) {
		snap, absent := l.Absent()
		results := make([]error, len(absent))
		var visits errgroup.Group
		visits.SetLimit(nodesAtOnce)
		for i, node := range absent {
			visits.Go(func() error { results[i] = l.visit(ctx, snap, node); return nil })
		}
		_ = visits.Wait() // results has the errors
		failures := map[api.NodeID]string{}
		for i, node := range absent {
			if results[i] == nil || ctx.Err() != nil {
				continue
			}
			if failures[node.ID] = results[i].Error(); failures[node.ID] != logged[node.ID] {
				l.Log.Warn("cannot replace a node's expired certificate", "node", node.Hostname, "err", results[i])
			}
		}
		logged = failures
	}
	return nil
}

// visit replaces a node's certificate, if the node responds with one that is not valid now.
func (l *Leader) visit(ctx context.Context, snap *api.Snapshot, node *api.Node) error {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	old, err := rpc.Identify(ctx, node.APIAddr(), node.ID, snap.Cluster.Roots())
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return errors.New("the certificate at its address is from a replaced CA, or from another cluster")
	}
	if old == nil || pki.ValidAt(old, l.Security.Now()) {
		return nil // the node is absent for another reason
	}
	role, err := nextRole(node, old)
	if err != nil {
		return err
	}
	client := rpc.NewPinnedClient(l.Security, node.APIAddr(), old)
	defer client.Close()
	asked, err := rpc.Do(ctx, client, CallRequest, &api.Empty{})
	if err != nil {
		return err
	}
	issued, err := l.Certify(ctx, snap, asked.Request, role, node.ID)
	if err != nil {
		return err
	}
	if _, err := rpc.Do(ctx, client, CallInstall, &Replacement{Certificate: *issued, Managers: snap.ManagerAddrs()}); err != nil {
		return err
	}
	l.Log.Info("replaced a node's expired certificate", "node", node.Hostname, "ended", old.NotAfter)
	return nil
}

// nextRole returns the role for the certificate that replaces old, or why none does. A node that was promoted
// meanwhile returns as a worker, because a new manager needs the state first.
func nextRole(node *api.Node, old *x509.Certificate) (api.Role, error) {
	if old.NotBefore.Unix() < node.Info.CertificateBegins {
		return "", errors.New("the node has had a newer certificate, so this machine runs from an old copy of its disk")
	}
	was, err := pki.IdentityOf(old)
	if err != nil {
		return "", err
	}
	if was.Role == api.RoleManager {
		return node.Role, nil
	}
	return api.RoleWorker, nil
}
