package api

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"slices"
	"time"
)

// Authority is a cluster's certificate authority.
type Authority struct {
	Certificate []byte      `json:"certificate"`        // X.509, DER
	Key         []byte      `json:"key,omitempty"`      // PKCS #8; managers only, nil if External
	External    *ExternalCA `json:"external,omitempty"` // nil: managers sign with Key
}

// ExternalCA is a signing service outside the cluster: an endpoint "sign" of cfssl. Managers
// authenticate with their own certificates.
type ExternalCA struct {
	URL     string `json:"url"`               // https://HOST:PORT/api/v1/cfssl/sign
	Profile string `json:"profile,omitempty"` // of cfssl; empty: its default
	// Roots verify the endpoint's certificate: X.509, DER. None: the authority itself and the roots
	// that the manager's machine trusts.
	Roots [][]byte `json:"roots,omitempty"`
}

// CACredentials authenticates the first manager to an external CA: that manager does not have a
// certificate yet. PEM; never stored. Empty: no authentication.
type CACredentials struct {
	ClientCert []byte `json:"clientCert,omitempty"`
	ClientKey  []byte `json:"clientKey,omitempty"`
}

// Validate checks the URL.
func (ca *ExternalCA) Validate() error {
	u, err := url.Parse(ca.URL)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return Errorf(CodeInvalid, "external CA %q: give the https:// address of its endpoint, such as https://ca.example.com:8888/api/v1/cfssl/sign", ca.URL)
	}
	return nil
}

// ID is the SHA-256 of the certificate in hexadecimal.
func (a *Authority) ID() string {
	digest := sha256.Sum256(a.Certificate)
	return hex.EncodeToString(digest[:])
}

// Rotation is the replacement of a cluster's authority. Meanwhile nodes trust both authorities,
// and Next signs. Cross lets nodes that do not know Next verify its certificates. The old authority
// is dropped once all nodes and users have a certificate from Next, or at Until.
type Rotation struct {
	Next    Authority `json:"next"`
	Cross   []byte    `json:"cross"` // Next's key, signed by the old authority: X.509, DER
	Started time.Time `json:"started"`
	Until   time.Time `json:"until"` // the deadline for users and nodes that are down
	// OldWorkerToken and OldManagerToken are the join secrets from before the rotation. They end with it.
	OldWorkerToken  string `json:"oldWorkerToken,omitempty"`
	OldManagerToken string `json:"oldManagerToken,omitempty"`
	// UserRenewedAt is when a user last changed to a certificate from Next. Zero: none has.
	UserRenewedAt time.Time `json:"userRenewedAt,omitzero"`
	// Urgency is nil unless the old authority's key may be compromised.
	Urgency *Urgency `json:"urgency,omitempty"`
}

// Issuer returns the authority that signs at present.
func (c *Cluster) Issuer() *Authority {
	if c.Rotation != nil {
		return &c.Rotation.Next
	}
	return &c.Authority
}

// Roots returns the certificates of all trusted authorities.
func (c *Cluster) Roots() [][]byte {
	roots := [][]byte{c.Authority.Certificate}
	if c.Rotation != nil {
		roots = append(roots, c.Rotation.Next.Certificate)
	}
	return roots
}

// Chain returns the intermediate certificates to send with a newly issued one.
func (c *Cluster) Chain() [][]byte {
	if c.Rotation != nil {
		return [][]byte{c.Rotation.Cross}
	}
	return nil
}

// Unrenewed returns the nodes that have not reported a certificate from the current issuer,
// sorted by ID.
func (s *Snapshot) Unrenewed() []*Node {
	issuer := s.Cluster.Issuer().ID()
	return slices.DeleteFunc(Sorted(s.Nodes), func(n *Node) bool { return n.Info.Issuer == issuer })
}

// UnrenewedUsers returns the users without a certificate from the current issuer.
func (c *Cluster) UnrenewedUsers() []User {
	issuer := c.Issuer().ID()
	return slices.DeleteFunc(slices.Clone(c.Users), func(u User) bool { return u.Issuer == issuer })
}

// Rotated returns the cluster after the replacement of its authority. The old authority and the old join secrets no
// longer count.
func (c *Cluster) Rotated() *Cluster {
	next := *c
	next.Distrust = c.DistrustFor(&c.Rotation.Next)
	next.RetireToken(c.Rotation.OldWorkerToken)
	next.RetireToken(c.Rotation.OldManagerToken)
	next.Authority = c.Rotation.Next
	next.Rotation = nil
	return &next
}

// DistrustFor returns the Distrust of all authorities but their successor. It spares no certificate.
// It returns nil if they all have the successor's key.
func (c *Cluster) DistrustFor(successor *Authority) *Distrust {
	keys := []Fingerprint{c.Authority.KeyFingerprint(), c.Issuer().KeyFingerprint()}
	if c.Distrust != nil && c.Rotation != nil {
		keys = append(keys, c.Distrust.Authorities...)
	}
	next := successor.KeyFingerprint()
	keys = slices.DeleteFunc(keys, func(key Fingerprint) bool { return key == next })
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	return &Distrust{Authorities: slices.Compact(keys), Successor: next}
}

// retiredTokens is how many replaced join secrets are remembered, to explain why they fail.
const retiredTokens = 16

// RetireToken remembers a join secret that is no longer valid. An empty one is ignored.
func (c *Cluster) RetireToken(secret string) {
	if secret == "" {
		return
	}
	digest := sha256.Sum256([]byte(secret))
	kept := c.RotatedTokens[:min(len(c.RotatedTokens), retiredTokens-1)]
	c.RotatedTokens = append([][]byte{digest[:]}, kept...)
}

// AuthorityStatus is the output of `orch ca`.
type AuthorityStatus struct {
	Authority []byte `json:"authority"` // certificate: X.509, DER
	// Next, Started and Until describe a replacement in progress; see Rotation.
	Next     []byte    `json:"next,omitempty"` // certificate
	Started  time.Time `json:"started,omitzero"`
	Until    time.Time `json:"until,omitzero"`
	Urgent   bool      `json:"urgent,omitempty"` // see Urgency
	Nodes    int       `json:"nodes"`
	External string    `json:"external,omitempty"` // URL of the current issuer, if it is external
	// Waiting are the hostnames of nodes without a renewed certificate, Down the subset that is
	// down. Users are the names of such users; their next command renews the certificate.
	Waiting []string `json:"waiting,omitempty"`
	Down    []string `json:"down,omitempty"`
	Users   []string `json:"users,omitempty"`
	// HTTP is the certificate (DER) that browsers have to trust for host names that are not public. Nil:
	// there is no such name yet.
	HTTP []byte `json:"http,omitempty"`
}

// RotateAuthorityRequest starts the replacement of the cluster's authority.
type RotateAuthorityRequest struct {
	Grace time.Duration `json:"grace"`          // until the deadline for users and nodes that are down; 0: see Urgency
	Next  *Authority    `json:"next,omitempty"` // the new external authority; nil: managers make one
	// Cross is Next's certificate signed by the current authority, if managers cannot sign it.
	Cross []byte `json:"cross,omitempty"`
	// AwaitAdmin makes an urgent rotation wait until the calling user has stored a new certificate. The user shows
	// that by renewing once more with the new one.
	AwaitAdmin bool `json:"awaitAdmin,omitempty"`
}
