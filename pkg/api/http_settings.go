package api

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"iter"
	"net/mail"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"
)

// This file has the front door's settings, most of which say how to get certificates, and the stored certificates
// and keys that result.

// HTTPSettings are the cluster's settings of the front door.
type HTTPSettings struct {
	Email string `json:"email,omitempty"` // the account's contact at the authority
	// Directory is the URL of the ACME authority. Empty: Let's Encrypt. IssuerCluster: the cluster issues all
	// certificates itself.
	Directory string `json:"directory,omitempty"`
	Roots     []byte `json:"roots,omitempty"` // PEM: whom to trust at Directory; nil: the system's authorities
	// TrustedProxies are addresses in front of the cluster whose X-Forwarded-For counts.
	TrustedProxies []netip.Prefix `json:"trustedProxies,omitempty"`
	// TrustedLists and TrustedServices are further trusted proxies. A service is known by its ID, so that a later
	// service with its name is not trusted.
	TrustedLists    []ListName  `json:"trustedLists,omitempty"`
	TrustedServices []ServiceID `json:"trustedServices,omitempty"`
	// DNS is how the names in these zones are validated.
	DNS []DNSAccount `json:"dns,omitempty"`
	// External is the customer's account at Directory, if the authority asks for one.
	External ExternalAccount `json:"external,omitzero"`
	// Thumbprint of the account's key at the authority. Every front door answers HTTP-01 with it.
	Thumbprint string `json:"thumbprint,omitempty"`
}

// DNSAccount lets the cluster write records of a zone.
type DNSAccount struct {
	Zone     string `json:"zone"`     // such as example.com; empty: all zones
	Provider string `json:"provider"` // one of DNSProviders
	Secret   string `json:"secret"`   // name of the secret with the provider's credentials, as JSON
}

// ExternalAccount is an external account binding: RFC 8555, 7.3.4.
type ExternalAccount struct {
	KeyID  string `json:"keyID"`
	Secret string `json:"secret"` // name of the secret with the HMAC key, in base64
}

// DNSProviders are the possible values of DNSAccount.Provider.
var DNSProviders = []string{
	"cloudflare", "desec", "digitalocean", "gandi", "hetzner", "ionos", "netcup", "ovh", "porkbun", "rfc2136",
}

// Directories of Let's Encrypt. The staging environment has higher limits, but browsers do not trust it.
const (
	LetsEncrypt        = "https://acme-v02.api.letsencrypt.org/directory"
	LetsEncryptStaging = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// HTTPChange changes HTTPSettings. Nil fields leave them as they are, and empty values restore defaults.
type HTTPChange struct {
	Email          *string         `json:"email,omitempty"`
	Directory      *string         `json:"directory,omitempty"`
	Roots          *[]byte         `json:"roots,omitempty"`
	TrustedProxies *[]netip.Prefix `json:"trustedProxies,omitempty"`
	DNS            *[]DNSAccount   `json:"dns,omitempty"`

	External *ExternalAccount `json:"external,omitempty"`

	// NamedProxies are references to lists, and names of services. They count only with TrustedProxies: both together
	// replace all trusted proxies. Apply removes the previous names, and the leader then adds these.
	NamedProxies *[]string `json:"namedProxies,omitempty"`
}

// Apply returns the settings after a change, nil if all are defaults.
func (c *HTTPChange) Apply(settings *HTTPSettings) *HTTPSettings {
	var next HTTPSettings
	if settings != nil {
		next = *settings
	}
	if c.Directory != nil && *c.Directory != next.Directory {
		next.Directory, next.Roots, next.External = *c.Directory, nil, ExternalAccount{} // of the previous authority
	}
	if c.External != nil {
		next.External = *c.External
	}
	if c.Email != nil {
		next.Email = *c.Email
	}
	if c.Roots != nil {
		next.Roots = orNil(*c.Roots)
	}
	if c.TrustedProxies != nil {
		next.TrustedProxies, next.TrustedLists, next.TrustedServices = orNil(*c.TrustedProxies), nil, nil
	}
	if c.DNS != nil {
		next.DNS = orNil(*c.DNS)
	}
	if reflect.ValueOf(next).IsZero() {
		return nil
	}
	return &next
}

// orNil returns nil for an empty list, as it is read back from the log.
func orNil[T any](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return list
}

// Validate refuses settings that cannot work.
func (s *HTTPSettings) Validate() error {
	if s.Email != "" {
		if a, err := mail.ParseAddress(s.Email); err != nil || a.Address != s.Email {
			return Errorf(CodeInvalid, "%q is not an email address", s.Email)
		}
	}
	if s.Directory != "" && s.Directory != IssuerCluster {
		if u, err := url.Parse(s.Directory); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
			return Errorf(CodeInvalid, "authority %q: give the https:// URL of an ACME directory, letsencrypt, staging or cluster", s.Directory)
		}
	}
	if err := cmp.Or(s.validateRoots(), s.validateExternal()); err != nil {
		return err
	}
	for _, p := range s.TrustedProxies {
		if !p.IsValid() || p != p.Masked() {
			return Errorf(CodeInvalid, "trusted proxy %s: give an address or a network such as 192.0.2.0/24", p)
		}
	}
	for i, account := range s.DNS {
		if account.Zone != "" && (strings.HasPrefix(account.Zone, "*") || ValidateHost(account.Zone) != nil) {
			return Errorf(CodeInvalid, "%q is not a DNS zone: give the name of a domain, such as example.com", account.Zone)
		}
		switch {
		case account.Provider != "" && !slices.Contains(DNSProviders, account.Provider):
			return Errorf(CodeInvalid, "unknown DNS provider %q: use %s", account.Provider, strings.Join(DNSProviders, ", "))
		case account.Provider == "" || account.Secret == "":
			return Errorf(CodeInvalid, "the DNS account for %s needs a provider and a secret", account.Names())
		case slices.ContainsFunc(s.DNS[:i], func(a DNSAccount) bool { return a.Zone == account.Zone }):
			return Errorf(CodeInvalid, "two DNS accounts are for %s: give one", account.Names())
		}
	}
	return nil
}

func (s *HTTPSettings) validateExternal() error {
	switch {
	case s.External == ExternalAccount{}:
	case s.External.KeyID == "" || s.External.Secret == "":
		return Errorf(CodeInvalid, "an external account needs a key ID and a secret")
	case s.Directory == "" || s.Directory == IssuerCluster:
		return Errorf(CodeInvalid, "an external account is for an authority such as ZeroSSL or Google: give its URL too, with --http-authority")
	}
	return nil
}

func (s *HTTPSettings) validateRoots() error {
	if len(s.Roots) == 0 {
		return nil
	}
	if s.Directory == "" || s.Directory == IssuerCluster {
		return Errorf(CodeInvalid, "certificates to trust are only for an ACME authority of your own: give its URL too")
	}
	if !x509.NewCertPool().AppendCertsFromPEM(s.Roots) {
		return Errorf(CodeInvalid, "the certificates to trust at %s: there is none in the file (PEM)", s.Directory)
	}
	for rest := s.Roots; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil
		}
		if block.Type != "CERTIFICATE" {
			return Errorf(CodeInvalid, "the certificates to trust at %s: the file also has a %s: give only certificates", s.Directory, block.Type)
		}
	}
}

// Names says for which host names the account is.
func (a *DNSAccount) Names() string {
	if a.Zone == "" {
		return "all zones"
	}
	return "zone " + a.Zone
}

// httpSecrets returns pairs of a service's name and the name of a secret that the service uses for HTTP. A service
// uses the secrets of its routes. The front door uses the credentials for DNS and for the external account.
func (s *Snapshot) httpSecrets() iter.Seq2[string, string] {
	return func(yield func(service, secret string) bool) {
		for _, svc := range s.Services {
			for _, name := range svc.Spec.RouteSecrets() {
				if !yield(svc.Spec.Name, name) {
					return
				}
			}
		}
		if s.Cluster == nil || s.Cluster.HTTP == nil || !yield(DoorServiceName, s.Cluster.HTTP.External.Secret) {
			return
		}
		for _, account := range s.Cluster.HTTP.DNS {
			if !yield(DoorServiceName, account.Secret) {
				return
			}
		}
	}
}

// ClassCertificate is the class of certificates that the front door serves. Name is the host name, Data a
// CertificateState. Users see them with `orch http ls`.
const ClassCertificate FileClass = "certificate"

// CertificateState holds the certificate of a host name, and the state of its order or renewal.
type CertificateState struct {
	PEM    []byte `json:"pem,omitempty"`    // chain and key; nil: there is none yet
	Issuer string `json:"issuer,omitempty"` // the authority's directory URL, or IssuerCluster
	// Authority is the ID of the front door's own authority, if that is the issuer.
	Authority string `json:"authority,omitempty"`
	// NotBefore and NotAfter are the validity of PEM. RenewAt is when to replace it: the authority may say when.
	NotBefore time.Time `json:"notBefore,omitzero"`
	NotAfter  time.Time `json:"notAfter,omitzero"`
	RenewAt   time.Time `json:"renewAt,omitzero"`
	// IssuedAt is when PEM arrived, by the leader's clock. It may differ from the authority's.
	IssuedAt time.Time `json:"issuedAt,omitzero"`
	// Tried is the directory URL of the last attempt. The fields below are about that authority.
	Tried string `json:"tried,omitempty"`
	// Failures counts the failed attempts since the last success. Problem is the last one's.
	Failures int       `json:"failures,omitempty"`
	Problem  string    `json:"problem,omitempty"`
	RetryAt  time.Time `json:"retryAt,omitzero"`
	// Checks counts the failures in which the name did not point to the cluster. Refusals counts those of the
	// other failures in which the authority refused.
	Checks   int `json:"checks,omitempty"`
	Refusals int `json:"refusals,omitempty"`
	// Seen is where the name pointed when the authority could not validate it. The leader looks again at
	// CheckAt. A change ends the wait for RetryAt.
	Seen    string    `json:"seen,omitempty"`
	CheckAt time.Time `json:"checkAt,omitzero"`
	// Credentials names the DNS account and the external account of the last attempt. It has no secret's content.
	Credentials string `json:"credentials,omitempty"`
	// Order is the URL of the order in progress, and OrderKey its private key (PEM). Another leader continues it.
	Order    string `json:"order,omitempty"`
	OrderKey []byte `json:"orderKey,omitempty"`
	// Interim is served until there is PEM. It is from the front door's own authority.
	Interim *CertificateState `json:"interim,omitempty"`
	// UnusedSince is when the last route with the name was removed. The certificate stays for some weeks.
	UnusedSince time.Time `json:"unusedSince,omitzero"`
	// Compromised means that somebody else may have the key in PEM. The certificate serves until a new one is
	// there, and then moves to Revocations.
	Compromised bool `json:"compromised,omitempty"`
	// Earlier has the name's former certificates that were still valid at the last renewal. They move to
	// Revocations when the present one is compromised, because their keys were in the same places.
	Earlier []Revocation `json:"earlier,omitempty"`
	// Revocations has the compromised certificates that no longer serve, until their authorities have revoked them.
	Revocations []Revocation `json:"revocations,omitempty"`
}

// Revocation is a former certificate, with all that its ACME authority needs to revoke it.
type Revocation struct {
	PEM       []byte    `json:"pem"`       // chain and key; the key signs the request, so no account is needed
	Directory string    `json:"directory"` // the authority's URL
	NotAfter  time.Time `json:"notAfter"`
	// Since is when the front doors were told to stop serving the certificate.
	Since time.Time `json:"since"`
	ACMEAttempts
}

// ACMEAttempts describes the failed attempts of a request that the leader repeats.
type ACMEAttempts struct {
	Failures int       `json:"failures,omitempty"`
	Problem  string    `json:"problem,omitempty"` // of the last attempt
	RetryAt  time.Time `json:"retryAt,omitzero"`
}

// ClassDoorKey is the class of the front door's own keys. There is one file of each name below.
const ClassDoorKey FileClass = "door-key"

const (
	DoorKeyAccount   = "account"   // Data is an ACMEAccount
	DoorKeyAuthority = "authority" // Data is a DoorAuthority
)

// Hidden reports whether users do not see files of the class.
func (c FileClass) Hidden() bool {
	return c == ClassCertificate || c == ClassDoorKey || c == ClassRelease
}

// HasEvents reports whether users see events of the class's files. Certificates have events, although they are hidden.
func (c FileClass) HasEvents() bool { return c == ClassCertificate || !c.Hidden() }

// ACMEAccount is the cluster's account at an ACME authority. The key stays the same for all authorities.
// The account is replaced together with the nodes' authority.
type ACMEAccount struct {
	Key       []byte `json:"key"`                 // PEM
	Directory string `json:"directory,omitempty"` // the authority that URL belongs to
	URL       string `json:"url,omitempty"`       // empty: not registered yet
	Email     string `json:"email,omitempty"`
	// Roots has HTTPSettings.Roots of each private authority that the cluster has used, by directory. A former
	// authority is still asked to revoke certificates, and to deactivate accounts.
	Roots map[string][]byte `json:"roots,omitempty"`
	// Of is the ID of the nodes' authority.
	Of string `json:"of,omitempty"`
	// Compromised means that the key must be replaced now, although the nodes' authority stays.
	Compromised bool `json:"compromised,omitempty"`
	// Registration is set from a replacement until the authority has registered the new key.
	Registration *ACMERegistration `json:"registration,omitempty"`
	// Former has the accounts that the cluster no longer uses, while their authorizations may be valid.
	Former []FormerACMEAccount `json:"former,omitempty"`
}

// ACMERegistration describes the attempts to register an account that replaces another one.
type ACMERegistration struct {
	ACMEAttempts
	Credentials string `json:"credentials,omitempty"` // see CertificateState
}

// FormerACMEAccount is an account with a replaced key, or at an authority that the cluster has left. The leader
// deactivates it once its key is replaced.
type FormerACMEAccount struct {
	Key       []byte    `json:"key"` // PEM
	Directory string    `json:"directory"`
	URL       string    `json:"url"`
	Since     time.Time `json:"since"` // when the cluster stopped using the account
	// Taken means that somebody has given the account another key, so the cluster cannot deactivate it.
	Taken bool `json:"taken,omitempty"`
	ACMEAttempts
}

// DoorAuthority issues certificates for names that are not public. Browsers do not support the keys of the
// nodes' authority, and nodes do not trust this one. It is replaced together with the nodes' authority.
type DoorAuthority struct {
	Authority
	Of string `json:"of"` // ID of the nodes' authority
}

// IssuerCluster marks certificates of the cluster's own authority, for names that are not public.
const IssuerCluster = "cluster"

// RetryRequest asks for an attempt to get a host name's certificate now.
type RetryRequest struct {
	Host string `json:"host"`
}

// RetryResponse is the result of the attempt. A failed attempt is an error instead.
type RetryResponse struct {
	// Certificate is nil if the attempt has not ended yet.
	Certificate *RouteCertificate `json:"certificate,omitempty"`
	// Needless: the name has its certificate and no problem, so no attempt was made.
	Needless bool `json:"needless,omitempty"`
}

// HostNameFacts describe the certificate of a host name of the front door.
type HostNameFacts struct {
	Host        string    `json:"host"`
	Service     string    `json:"service"`
	Secret      string    `json:"secret,omitempty"`      // has a user's own certificate
	Certificate *Validity `json:"certificate,omitempty"` // nil: there is none
	// Problem is why the secret's certificate is of no use, or why the last order has failed.
	Problem string `json:"problem,omitempty"`
}

// CertificateReplacement says what is left of the replacement of certificates and of the ACME account.
type CertificateReplacement struct {
	// Hosts has the host names whose certificates await their replacement or revocation, sorted.
	Hosts []PendingCertificate `json:"hosts,omitempty"`
	// Account is set while the ACME account awaits its replacement, or a former account its deactivation.
	Account *PendingAccount `json:"account,omitempty"`
	// Supplied has the host names with certificates that a user has supplied, sorted. Only a user can replace those.
	Supplied []SuppliedCertificate `json:"supplied,omitempty"`
	// Irrevocable has the host names with certificates of the front door's own authority, sorted. That authority
	// cannot revoke, so browsers accept a former certificate for as long as they trust the authority.
	Irrevocable []string `json:"irrevocable,omitempty"`
}

// Done reports whether the leader has nothing left to replace, revoke or deactivate.
func (r *CertificateReplacement) Done() bool { return len(r.Hosts) == 0 && r.Account == nil }

// PendingCertificate is a host name whose certificate awaits its replacement or revocation.
type PendingCertificate struct {
	Host string `json:"host"`
	// Replaced means that the old certificate no longer serves, and only its revocation is left.
	Replaced bool   `json:"replaced,omitempty"`
	Problem  string `json:"problem,omitempty"` // of the last attempt; the leader tries again
}

// PendingAccount is an ACME account whose replacement has not ended.
type PendingAccount struct {
	Problem string `json:"problem,omitempty"` // of the last attempt, with what a user can do
}

// SuppliedCertificate is a host name whose certificate is in a user's secret.
type SuppliedCertificate struct {
	Host   string `json:"host"`
	Secret string `json:"secret"`
}

// Advice tells a user how to replace the certificate.
func (c SuppliedCertificate) Advice() string {
	return "orch cannot replace the certificate of " + c.Host + ", which is your own, in the secret " + c.Secret +
		": get a certificate for a new key, deploy the route with it, and then have its CA revoke the old one"
}

// ReplaceCertificatesRequest asks to replace the certificates of host names, and to revoke the present ones.
type ReplaceCertificatesRequest struct {
	Hosts []string `json:"hosts,omitempty"`
	All   bool     `json:"all,omitempty"` // all stored certificates, in place of Hosts
}

// ReplacedCertificates names the certificates that the leader now replaces. CertificateReplacement has the progress.
type ReplacedCertificates struct {
	Hosts []string `json:"hosts,omitempty"` // sorted
	// Unrouted is the subset without a route that needs a certificate. These names get no new one.
	Unrouted []string `json:"unrouted,omitempty"`
	// Irrevocable is the subset whose present certificates are from the front door's own authority.
	Irrevocable []string `json:"irrevocable,omitempty"`
	// Supplied has the host names that a request for all certificates has left out.
	Supplied []SuppliedCertificate `json:"supplied,omitempty"`
}
