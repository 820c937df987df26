package webpages

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// ownLife is the validity of a manager's own certificate. It is replaced after half of that.
const ownLife = 30 * 24 * time.Hour

// certificates chooses the certificate of the shared page.
type certificates struct {
	node  api.NodeID
	state State

	mu        sync.Mutex
	authority string                      // ID of the issuer of own
	own       map[string]*tls.Certificate // by the address that browsers connect to
}

// get returns the front door's certificate for the requested name, if there is one. Otherwise it returns
// a certificate from the front door's own authority, for this manager's hostname and addresses.
func (c *certificates) get(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	snap, host := c.state.LastKnown(), strings.ToLower(hello.ServerName)
	_, zone, _ := strings.Cut(host, ".")
	for _, name := range []string{host, "*." + zone} {
		if state := certs.State(snap, name); time.Now().Before(state.NotAfter) {
			return keyPair(state.PEM)
		}
	}
	authority, self := certs.OwnAuthority(snap), snap.Nodes[c.node]
	if authority == nil || self == nil {
		return nil, errors.New("the leader has not created the front door's CA yet")
	}
	local := hello.Conn.LocalAddr().(*net.TCPAddr).IP.String()

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.authority != authority.ID() {
		c.authority, c.own = authority.ID(), make(map[string]*tls.Certificate)
	}
	if own := c.own[local]; own != nil && time.Until(own.Leaf.NotAfter) > ownLife/2 {
		return own, nil
	}
	names := []string{self.Addr.String(), local}
	if hostname := strings.ToLower(self.Hostname); api.ValidateHost(hostname) == nil {
		names = append(names, hostname)
	}
	bundle, _, err := pki.IssueHosts(rand.Reader, authority, names, ownLife, time.Now())
	if err != nil {
		return nil, err
	}
	c.own[local], err = keyPair(bundle)
	return c.own[local], err
}

// keyPair reads a chain and its key.
func keyPair(bundle []byte) (*tls.Certificate, error) {
	pair, err := tls.X509KeyPair(bundle, bundle)
	if err != nil {
		return nil, err
	}
	return &pair, nil
}
