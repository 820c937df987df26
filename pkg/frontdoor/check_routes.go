package frontdoor

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// checkRoutes refuses changed services with an HTTP route of another service. snap has all changes, so
// that a route can move from one service to another.
func checkRoutes(snap *api.Snapshot, services []*api.Service) error {
	changed := make(map[api.ServiceID]bool)
	for _, svc := range services {
		if len(svc.Spec.HTTP) > 0 {
			changed[svc.ID] = true
		}
	}
	if len(changed) == 0 {
		return nil
	}
	owners := make(map[api.RouteKey]routeOwner)
	for _, svc := range api.Sorted(snap.Services) {
		for i := range svc.Spec.HTTP {
			for key, to := range svc.Spec.HTTP[i].Keys() {
				other, taken := owners[key]
				if !taken || to != "" && other.to == to {
					owners[key] = routeOwner{svc, to}
					continue
				}
				blamed, keeps := svc, other.service
				if !changed[svc.ID] {
					blamed, keeps = keeps, blamed
				}
				if changed[blamed.ID] {
					return api.Errorf(api.CodeConflict, "service %s: service %s has the HTTP route %s already: remove it there, or choose another host name or path; `orch deploy --take-routes` moves it from another stack", blamed.Spec.Name, keeps.Spec.Name, key)
				}
			}
		}
	}
	return nil
}

type routeOwner struct {
	service *api.Service
	to      string // see HTTPRoute.Keys
}

// checkCertificates refuses routes whose secret has no usable certificate: their host names would lose HTTPS.
// One that has expired or is for another name gets a warning: a proxy in front may accept it.
func checkCertificates(p *change.Plan, services []*api.Service) error {
	read := make(map[string]*certs.Own)
	for _, svc := range services {
		for _, r := range svc.Spec.HTTP {
			if r.Certificate == "" {
				continue
			}
			file := p.After().FileByName(api.ClassSecret, r.Certificate)
			if file == nil {
				continue // see touchUsed
			}
			if read[file.Name] == nil {
				read[file.Name] = certs.ReadOwn(file.Name, file)
			}
			own := read[file.Name]
			switch problem := own.Problem(r.Host, p.Now()); {
			case own.Leaf == nil:
				return api.Errorf(api.CodeInvalid, "service %s: host name %s: %s", svc.Spec.Name, r.Host, problem)
			case problem != "":
				p.Warn("service %s: browsers will refuse %s: %s", svc.Spec.Name, r.Host, problem)
			}
		}
	}
	return nil
}
