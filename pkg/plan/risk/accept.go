package risk

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// isAccepted reports whether all services that a risk concerns have accepted it.
func isAccepted(snap *api.Snapshot, key api.RiskKey) bool {
	if svc := snap.ServiceByName(key.Service); svc != nil && !isClustersOwn(svc) {
		return accepts(svc, key)
	}
	concerned := slices.DeleteFunc(usersServices(snap), func(svc *api.Service) bool { return !concerns(key, svc) })
	return len(concerned) > 0 && !slices.ContainsFunc(concerned, func(svc *api.Service) bool { return !acceptsForAll(svc, key.Kind) })
}

// concerns reports whether a risk of the whole cluster matters to a service.
func concerns(key api.RiskKey, svc *api.Service) bool {
	switch {
	case key.Kind == api.RiskNoAddress, key.Address != "", key.Service != "": // see isClustersOwn
		return hasClients(svc)
	case key.Kind == api.RiskNoBackup, key.Kind == api.RiskStoreLoss:
		return hasData(svc)
	}
	return true
}

// acceptsForAll reports whether a service accepts a kind of risk as a whole, or for each of its volumes.
func acceptsForAll(svc *api.Service, kind api.RiskKind) bool {
	minds := func(m api.Mount) bool {
		return isOwnData(m) && !accepts(svc, api.RiskKey{Kind: kind, Volume: m.Source})
	}
	return accepts(svc, api.RiskKey{Kind: kind}) || hasData(svc) && !slices.ContainsFunc(svc.Spec.Task.Mounts, minds)
}

// accepts reports whether a service's api.AcceptRisksLabel covers a risk.
func accepts(svc *api.Service, key api.RiskKey) bool {
	for entry := range strings.SplitSeq(svc.Spec.Labels[api.AcceptRisksLabel], ",") {
		kind, source, _ := strings.Cut(strings.TrimSpace(entry), ":")
		if api.RiskKind(kind) == key.Kind && (source == "" || isNameOf(source, key.Volume)) {
			return true
		}
	}
	return false
}

// AcceptsEmptyBackups reports whether a service has accepted api.RiskNoBackup for this very volume. An acceptance for
// a whole service or stack is about its volumes without a policy, and must not hide an empty database.
func AcceptsEmptyBackups(svc *api.Service, volume string) bool {
	for entry := range strings.SplitSeq(svc.Spec.Labels[api.AcceptRisksLabel], ",") {
		kind, source, _ := strings.Cut(strings.TrimSpace(entry), ":")
		if api.RiskKind(kind) == api.RiskNoBackup && isNameOf(source, volume) {
			return true
		}
	}
	return false
}

var placeholder = regexp.MustCompile(`{{.*?}}`)

// isNameOf reports whether a mount's source, which may have placeholders, stands for a volume.
func isNameOf(source, name string) bool {
	matches, _ := path.Match(placeholder.ReplaceAllString(source, "*"), name) // a bad pattern matches nothing
	return matches && name != ""
}
