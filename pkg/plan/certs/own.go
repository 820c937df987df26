package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Own is a certificate of the user's own, from a secret.
type Own struct {
	Leaf    *x509.Certificate // nil: unusable
	secret  string
	problem string // why
}

// ReadOwn reads the secret that a route names as its certificate. A nil file means that it does not exist.
func ReadOwn(secret string, file *api.File) *Own {
	if file == nil {
		return &Own{secret: secret, problem: fmt.Sprintf("the secret %s does not exist: create it with `orch secret create %s FILE`", secret, shell.Word(secret))}
	}
	pair, err := tls.X509KeyPair(file.Data, file.Data)
	if err != nil {
		return &Own{secret: secret, problem: fmt.Sprintf("the secret %s must have a certificate chain and its private key as PEM: %v", secret, err)}
	}
	return &Own{secret: secret, Leaf: pair.Leaf}
}

// Problem returns what is wrong with the certificate for a host name, or "".
func (o *Own) Problem(host string, now time.Time) string {
	switch {
	case o.Leaf == nil:
		return o.problem
	case !covers(o.Leaf.DNSNames, host):
		return fmt.Sprintf("the certificate in the secret %s is not for %s, but for %q", o.secret, host, o.Leaf.DNSNames)
	case now.After(o.Leaf.NotAfter):
		return fmt.Sprintf("the certificate in the secret %s expired on %s: create a secret with a new one, and deploy the route with it", o.secret, o.Leaf.NotAfter.Format(time.DateOnly))
	case now.Before(o.Leaf.NotBefore):
		return fmt.Sprintf("the certificate in the secret %s is valid only from %s", o.secret, o.Leaf.NotBefore.Format(time.DateOnly))
	}
	return ""
}

// covers reports whether a certificate with these names is valid for a host name or wildcard.
func covers(names []string, host string) bool {
	label, zone, below := strings.Cut(host, ".")
	return slices.Contains(names, host) || below && label != "" && slices.Contains(names, "*."+zone)
}
