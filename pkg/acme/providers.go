package acme

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/go-acme/lego/v5/challenge"
	"github.com/go-acme/lego/v5/providers/dns/cloudflare"
	"github.com/go-acme/lego/v5/providers/dns/desec"
	"github.com/go-acme/lego/v5/providers/dns/digitalocean"
	"github.com/go-acme/lego/v5/providers/dns/gandiv5"
	"github.com/go-acme/lego/v5/providers/dns/hetzner"
	"github.com/go-acme/lego/v5/providers/dns/ionos"
	"github.com/go-acme/lego/v5/providers/dns/netcup"
	"github.com/go-acme/lego/v5/providers/dns/ovh"
	"github.com/go-acme/lego/v5/providers/dns/porkbun"

	"github.com/orch-dev/orch/pkg/acme/certs"
	"github.com/orch-dev/orch/pkg/api"
)

// maker makes a DNS provider from its credentials: the fields of its configuration, as JSON.
type maker func(credentials []byte) (challenge.Provider, error)

func provider[C any, P challenge.Provider](defaults func() *C, create func(*C) (P, error)) maker {
	return func(credentials []byte) (challenge.Provider, error) {
		config := defaults()
		decoder := json.NewDecoder(bytes.NewReader(credentials))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(config); err != nil {
			return nil, err
		}
		return create(config)
	}
}

// providers has a maker for each name in api.DNSProviders.
var providers = map[string]maker{
	"cloudflare":   provider(cloudflare.NewDefaultConfig, cloudflare.NewDNSProviderConfig),
	"desec":        provider(desec.NewDefaultConfig, desec.NewDNSProviderConfig),
	"digitalocean": provider(digitalocean.NewDefaultConfig, digitalocean.NewDNSProviderConfig),
	"gandi":        provider(gandiv5.NewDefaultConfig, gandiv5.NewDNSProviderConfig),
	"hetzner":      provider(hetzner.NewDefaultConfig, hetzner.NewDNSProviderConfig),
	"ionos":        provider(ionos.NewDefaultConfig, ionos.NewDNSProviderConfig),
	"netcup":       provider(netcup.NewDefaultConfig, netcup.NewDNSProviderConfig),
	"ovh":          provider(ovh.NewDefaultConfig, ovh.NewDNSProviderConfig),
	"porkbun":      provider(porkbun.NewDefaultConfig, porkbun.NewDNSProviderConfig),
	"rfc2136":      provider(func() *updater { return &updater{} }, newUpdater),
}

// propagation is the least limit of the wait until a zone's name servers have a new record.
const propagation = 2 * time.Minute

// patience returns how long a provider's name servers may take for a new record. Then the authority decides.
func patience(provider challenge.Provider) time.Duration {
	if slow, ok := provider.(challenge.ProviderTimeout); ok {
		needs, _ := slow.Timeout()
		return max(needs, propagation)
	}
	return propagation
}

// provider returns access to the records of a name's zone.
func (m *Manager) provider(domain string) (challenge.Provider, error) {
	snap := m.State.Snapshot()
	settings := certs.Settings(snap)
	account := certs.DNSAccount(&settings, domain)
	if account == nil {
		return nil, fmt.Errorf("the cluster's settings have no DNS provider for %s", domain)
	}
	create, known := providers[account.Provider]
	secret := snap.FileByName(api.ClassSecret, account.Secret)
	switch {
	case !known:
		return nil, fmt.Errorf("unknown DNS provider %q: use %s", account.Provider, strings.Join(api.DNSProviders, ", "))
	case secret == nil:
		return nil, fmt.Errorf("the secret %s with the credentials of %s does not exist", account.Secret, account.Provider)
	}
	if err := guide.start(); err != nil {
		return nil, err
	}
	provider, err := create(secret.Data)
	if err != nil {
		return nil, fmt.Errorf("the credentials of the DNS provider %s in the secret %s: %w", account.Provider, account.Secret, err)
	}
	return provider, nil
}
