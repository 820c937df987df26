package httpproxy

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// certificates holds the certificates of DoorSecrets, under the same keys. It is immutable: SetSecrets
// replaces it.
type certificates struct {
	cluster, interim, own map[string]*certificate
}

// certificate is parsed when a client first needs it.
type certificate struct {
	pem  []byte
	pair func() (*tls.Certificate, error)
}

func (c *certificates) with(s *api.DoorSecrets) *certificates {
	return &certificates{
		cluster: parseNew(c.cluster, s.Certificates),
		interim: parseNew(c.interim, s.Interim),
		own:     parseNew(c.own, s.OwnCertificates),
	}
}

func parseNew(old map[string]*certificate, pems map[string][]byte) map[string]*certificate {
	next := make(map[string]*certificate, len(pems))
	for name, pem := range pems {
		if same := old[name]; same != nil && bytes.Equal(same.pem, pem) {
			next[name] = same
			continue
		}
		next[name] = &certificate{pem: pem, pair: sync.OnceValues(func() (*tls.Certificate, error) {
			pair, err := tls.X509KeyPair(pem, pem)
			if err != nil {
				return nil, fmt.Errorf("certificate %s: %w", name, err)
			}
			return &pair, nil
		})}
	}
	return next
}

// certificateFor returns the certificate for a server name, or nil. An exact name goes before a wildcard,
// and a route's own certificate before the cluster's.
func (d *Door) certificateFor(name string) (*tls.Certificate, error) {
	name = hostName(name)
	t, all := d.table.Load(), d.certificates.Load()
	parent := name[max(0, strings.IndexByte(name, '.')):]
	own := func(routes []*route) *certificate {
		for _, r := range routes {
			if c := all.own[r.Certificate]; c != nil {
				return c
			}
		}
		return nil
	}
	routes := t.hosts[name]
	if to := t.redirects[name]; to != nil {
		routes = append(slices.Clip(routes), &route{DoorRoute: to})
	}
	for _, c := range []*certificate{
		own(routes), all.cluster[name], own(t.wildcards[parent]), all.cluster["*"+parent],
		all.interim[name], all.interim["*"+parent],
	} {
		if c != nil {
			return c.pair()
		}
	}
	return nil, nil
}

// covers reports whether a connection to one server name may have requests for another: browsers
// reuse connections if the certificate has both names.
func (d *Door) covers(serverName, host string) bool {
	if serverName = hostName(serverName); serverName == host || nameless(serverName) {
		return true
	}
	pair, err := d.certificateFor(serverName)
	return err == nil && pair != nil && pair.Leaf.VerifyHostname(host) == nil
}

// tlsConfig makes handshakes for unknown names fail with the alert unrecognized_name.
func (d *Door) tlsConfig() *tls.Config {
	return &tls.Config{
		NextProtos: []string{"h2", "http/1.1"}, // net/http needs it when a server has a port without TLS too
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if nameless(hello.ServerName) {
				return namelessCertificate()
			}
			pair, err := d.certificateFor(hello.ServerName)
			if err != nil {
				d.cfg.Log.Warn("Cannot use a certificate", "err", err)
			}
			return pair, err
		},
	}
}
