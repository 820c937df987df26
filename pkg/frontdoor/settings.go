package frontdoor

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/acme"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// configure applies the settings of `orch cluster update --http-...`.
func configure(_ context.Context, _ *feature.Manager, req *api.UpdateClusterRequest) (feature.Setting, error) {
	return func(snap *api.Snapshot, next *api.Cluster) (warnings []string, err error) {
		if req.HTTP == nil {
			return nil, nil
		}
		next.HTTP = req.HTTP.Apply(next.HTTP)
		if req.HTTP.TrustedProxies != nil {
			if warnings, err = replaceProxies(snap, next, req.HTTP); err != nil {
				return nil, err
			}
		}
		return warnings, cmp.Or(next.ValidateSettings(), checkDNSSecrets(snap, req.HTTP), checkExternalAccount(snap, req.HTTP))
	}, nil
}

// replaceProxies completes a change of the trusted proxies, and warns about its effects.
func replaceProxies(snap *api.Snapshot, next *api.Cluster, change *api.HTTPChange) (warnings []string, err error) {
	if change.NamedProxies != nil {
		if next.HTTP, warnings, err = withNamedProxies(snap, next.HTTP, *change.NamedProxies); err != nil {
			return nil, err
		}
	}
	after, mismatches := snap.With([]api.Change{{Cluster: next}}), new(mismatchFinder)
	all := network.TrustedProxies(after, mismatches.lists.Of(after))
	return slices.Concat(warnings, trustsAll(all), trustsLoopback(after, all), mismatches.warnings(after, find.Services(after, ""))), nil
}

// checkDNSSecrets refuses DNS accounts whose credentials are missing or malformed.
func checkDNSSecrets(snap *api.Snapshot, change *api.HTTPChange) error {
	if change.DNS == nil {
		return nil
	}
	for _, account := range *change.DNS {
		secret := snap.FileByName(api.ClassSecret, account.Secret)
		if secret == nil {
			return api.Errorf(api.CodeNotFound, "the DNS account for %s: %s", account.Names(), missingSecret(account.Secret))
		}
		if err := acme.CheckCredentials(&account, secret.Data); err != nil {
			return api.Errorf(api.CodeInvalid, "%v", err)
		}
	}
	return nil
}

// trustsAll warns about proxies that are everybody.
func trustsAll(proxies []netip.Prefix) (warnings []string) {
	for _, p := range proxies {
		if p.Bits() == 0 {
			warnings = append(warnings, fmt.Sprintf("with %s, every client can claim any address: give only the addresses of your proxies", p))
		}
	}
	return warnings
}

// checkExternalAccount refuses an external account without a usable key.
func checkExternalAccount(snap *api.Snapshot, change *api.HTTPChange) error {
	if change == nil || change.External == nil || change.External.Secret == "" {
		return nil
	}
	if _, err := certs.ExternalKey(snap, *change.External); err != nil {
		return api.Errorf(api.CodeInvalid, "%v", err)
	}
	return nil
}
