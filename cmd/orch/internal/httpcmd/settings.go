package httpcmd

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// SettingFlags are the flags of `orch cluster update` about host names and their certificates.
type SettingFlags struct {
	external                string
	email, authority, roots string
	proxies, dns            []string
}

// Define adds the flags to a command.
func (h *SettingFlags) Define(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&h.email, "http-email", "", "contact `address` for the authority that issues certificates for host names; do not count on mails before a certificate expires")
	f.StringVar(&h.authority, "http-authority", "letsencrypt", "who issues certificates for host names: letsencrypt, staging (its test environment), cluster, or the `URL` of another ACME directory")
	f.StringVar(&h.roots, "http-authority-roots", "", "`file` with the certificates to trust at that URL (PEM), if the nodes do not trust it already")
	f.StringVar(&h.external, "http-eab", "", "external account at that authority (ZeroSSL, Google), as `KEY_ID:SECRET`; the secret has the HMAC key; \"\" for none")
	f.StringSliceVar(&h.proxies, "trusted-proxies", nil, "`proxies` whose X-Forwarded-For has the client's address: networks, list:NAME, or services such as a tunnel; replaces all earlier ones, \"\" for none")
	f.StringArrayVar(&h.dns, "http-dns", nil, "access to DNS, which then validates all names and wildcards of the zone, as `ZONE=PROVIDER:SECRET`; repeat it for several zones, \"\" for none")
}

// change returns the settings that are on the command line, nil if none is.
func (h *SettingFlags) change(cmd *cobra.Command) (*api.HTTPChange, error) {
	change := &api.HTTPChange{Email: cliflag.Given(cmd, "http-email", &h.email)}
	if cmd.Flags().Changed("http-authority") {
		directory, known := authorities[h.authority]
		if !known {
			directory = h.authority
		}
		change.Directory = &directory
	}
	if cmd.Flags().Changed("http-authority-roots") {
		roots := []byte{} // not nil, which would mean no change
		if h.roots != "" {
			var err error
			if roots, err = os.ReadFile(h.roots); err != nil {
				return nil, fmt.Errorf("--http-authority-roots: %w", err)
			}
		}
		change.Roots = &roots
	}
	if cmd.Flags().Changed("trusted-proxies") {
		networks, names, err := parseProxies(h.proxies)
		if err != nil {
			return nil, fmt.Errorf("--trusted-proxies: %w", err)
		}
		change.TrustedProxies = &networks
		if len(names) > 0 {
			change.NamedProxies = &names
		}
	}
	if cmd.Flags().Changed("http-dns") {
		accounts, err := parseDNSAccounts(h.dns)
		if err != nil {
			return nil, fmt.Errorf("--http-dns: %w", err)
		}
		change.DNS = &accounts
	}
	if cmd.Flags().Changed("http-eab") {
		id, secret, _ := strings.Cut(h.external, ":")
		if h.external != "" && (id == "" || secret == "") {
			return nil, errors.New("--http-eab: give KEY_ID:SECRET, where SECRET is the name of a secret with the HMAC key")
		}
		change.External = &api.ExternalAccount{KeyID: id, Secret: secret}
	}
	if *change == (api.HTTPChange{}) {
		return nil, nil
	}
	return change, nil
}

// parseProxies parses networks and single addresses. Names are references to lists, and what may be a service.
func parseProxies(texts []string) (networks []netip.Prefix, names []string, _ error) {
	networks = []netip.Prefix{} // not nil, which would mean no change
	for _, text := range texts {
		text = strings.TrimSpace(text)
		if addr, err := netip.ParseAddr(text); err == nil {
			networks = append(networks, netip.PrefixFrom(addr, addr.BitLen()))
			continue
		}
		if _, isList := api.CutList(text); isList || api.ValidateServiceName(text) == nil {
			names = append(names, text)
			continue
		}
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, nil, fmt.Errorf("%q is neither an address nor a network such as 192.0.2.0/24, nor list:NAME or a service", text)
		}
		networks = append(networks, network.Masked())
	}
	return networks, names, nil
}

// parseDNSAccounts parses ZONE=PROVIDER:SECRET. Without ZONE=, the account is for all zones.
func parseDNSAccounts(texts []string) ([]api.DNSAccount, error) {
	accounts := []api.DNSAccount{} // not nil, which would mean no change
	for _, text := range texts {
		if text == "" {
			continue
		}
		zone, account, zoned := strings.Cut(text, "=")
		if !zoned {
			zone, account = "", text
		}
		provider, secret, ok := strings.Cut(account, ":")
		if !ok || provider == "" || secret == "" {
			return nil, fmt.Errorf("%q: give ZONE=PROVIDER:SECRET, for example example.com=cloudflare:dns-token", text)
		}
		accounts = append(accounts, api.DNSAccount{Zone: strings.ToLower(strings.Trim(zone, ".")), Provider: provider, Secret: secret})
	}
	return accounts, nil
}

// httpRows describes the settings as rows of a table.
func httpRows(s *api.HTTPSettings, trustedServices []string) [][]string {
	from := "from " + overview.AuthorityName(s.Directory)
	if s.Email != "" {
		from += ", with the contact " + s.Email
	}
	rows := [][]string{{"  HTTPS certificates", from}}
	if s.External.KeyID != "" {
		rows = append(rows, []string{"  External account", fmt.Sprintf("%s, with the secret %s", s.External.KeyID, s.External.Secret)})
	}
	if proxies := append(sourceTexts(s.TrustedProxies, s.TrustedLists), trustedServices...); len(proxies) > 0 {
		rows = append(rows, []string{"  Trusted proxies", strings.Join(proxies, ", ")})
	}
	for _, account := range s.DNS {
		rows = append(rows, []string{"  DNS of " + account.Names(), fmt.Sprintf("%s, with the secret %s", account.Provider, account.Secret)})
	}
	return rows
}

// sourceTexts returns ranges and lists as users write them.
func sourceTexts(ranges []netip.Prefix, lists []api.ListName) (texts []string) {
	for _, r := range ranges {
		texts = append(texts, r.String())
	}
	for _, name := range lists {
		texts = append(texts, name.Reference())
	}
	return texts
}
