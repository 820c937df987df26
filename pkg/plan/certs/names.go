// Package certs decides which certificates the front door needs, who issues them, and when. It is pure:
// pkg/frontdoor/acme carries out its plans.
package certs

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Name is a host name that needs a certificate.
type Name struct {
	Host   string
	Issuer string // the authority's directory URL, or api.IssuerCluster
}

// Settings returns the cluster's settings of the front door.
func Settings(snap *api.Snapshot) api.HTTPSettings {
	if snap.Cluster == nil || snap.Cluster.HTTP == nil {
		return api.HTTPSettings{}
	}
	return *snap.Cluster.HTTP
}

// Directory returns the URL of the ACME authority.
func Directory(settings *api.HTTPSettings) string {
	return cmp.Or(settings.Directory, api.LetsEncrypt)
}

// Names returns the host names of all routes that need a certificate from an authority, sorted. Routes
// without encryption and those with a certificate of the user's own need none.
func Names(snap *api.Snapshot) []Name {
	hosts, own := make(map[string]bool), make(map[string]bool)
	for _, svc := range snap.Services {
		for i := range svc.Spec.HTTP {
			route := &svc.Spec.HTTP[i]
			for _, host := range append([]string{route.Host}, route.Redirect...) {
				switch {
				case route.Certificate != "":
					own[host] = true
				case !route.Plain:
					hosts[host] = true
				}
			}
		}
	}
	settings := Settings(snap)
	names := make([]Name, 0, len(hosts))
	for host := range hosts {
		if !own[host] {
			names = append(names, Name{host, issuer(host, &settings)})
		}
	}
	slices.SortFunc(names, func(a, b Name) int { return cmp.Compare(a.Host, b.Host) })
	return names
}

// issuer returns who issues certificates for a host name. A private authority, which has its own roots,
// may know private names too.
func issuer(host string, settings *api.HTTPSettings) string {
	switch {
	case settings.Directory == api.IssuerCluster, isBelow(host, "localhost"), len(settings.Roots) == 0 && !IsPublic(host):
		return api.IssuerCluster
	}
	return Directory(settings)
}

// examples are in the public DNS, but no public authority certifies names in them: RFC 2606.
var examples = []string{"example.com", "example.net", "example.org"}

// IsPublic reports whether public authorities issue certificates for a host name.
func IsPublic(host string) bool {
	return !api.IsPrivateHost(host) && !slices.ContainsFunc(examples, func(zone string) bool { return isBelow(host, zone) })
}

// isBelow reports whether a name is a zone or in it.
func isBelow(name, zone string) bool {
	rest, ok := strings.CutSuffix(name, zone)
	return ok && (rest == "" || strings.HasSuffix(rest, "."))
}

// FileID returns the ID of the file of a class with this name. It depends on nothing else, so that two
// leaders cannot create two files.
func FileID(class api.FileClass, name string) api.FileID {
	sum := sha256.Sum256([]byte(string(class) + "/" + name))
	return api.FileID(api.NewID(strings.NewReader(string(sum[:]))))
}

// DNSAccount returns the account that can write the records of a name's zone, or nil.
func DNSAccount(settings *api.HTTPSettings, host string) *api.DNSAccount {
	var best *api.DNSAccount
	for i, account := range settings.DNS {
		if account.Zone != "" && !isBelow(strings.TrimPrefix(host, "*."), account.Zone) {
			continue
		}
		if best == nil || len(account.Zone) > len(best.Zone) {
			best = &settings.DNS[i]
		}
	}
	return best
}
