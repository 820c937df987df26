package change

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// LossName is a database's short name, such as db, that begins to lead to the database of another stack. A stack's own
// names take precedence on a shared network, but only while it has them. NAME is the service that had the name.
const LossName Loss = "name"

// findStrayedNames records a lapse for each name of a database that would lead its clients to another stack's data.
func (p *Plan) findStrayedNames() {
	for _, s := range p.replacedServices() {
		if s.old.Stack == "" || !isDatabase(&s.old.Spec) {
			continue
		}
		for _, client := range find.Services(p.after, s.old.Stack) {
			if was := p.in.Snapshot.Services[client.ID]; was != nil && client.ID != s.old.ID {
				p.checkNames(s, was, client)
			}
		}
	}
}

// checkNames follows the names by which a client has called a database. was is the client before the plan.
func (p *Plan) checkNames(s succession, was, client *api.Service) {
	db := s.old
	for _, name := range shortNames(db, was) {
		_, isLinked := client.Spec.Links[name]
		stays := s.next != nil && slices.Contains(shortNames(s.next, client), name)
		if isLinked || stays {
			continue
		}
		heir := p.foreignDatabase(client, name)
		if heir == nil {
			continue
		}
		why := fmt.Sprintf("the name %s will no longer lead service %s to %s, but to the database %s of another stack", name, client.Spec.Name, db.Spec.Name, heir.Spec.Name)
		p.Lapse(Lapse{
			Loss: LossName, Name: db.Spec.Name, Stack: db.Stack, Kind: api.KindService, State: "replaced by another stack's database", Cause: why, Why: why,
			Do: "Was the service renamed, or is a compose file missing? Keep its name as an alias, or remove its clients with it",
		})
	}
}

// foreignDatabase returns the database of another stack that a client reaches by a name; nil if there is none, or if
// the client's own stack has that name.
func (p *Plan) foreignDatabase(client *api.Service, name string) *api.Service {
	var owners []*api.Service
	for _, svc := range api.Sorted(p.after.Services) {
		if slices.Contains(shortNames(svc, client), name) {
			owners = append(owners, svc)
		}
	}
	if slices.ContainsFunc(owners, func(svc *api.Service) bool { return svc.Stack == client.Stack }) {
		return nil
	}
	if at := slices.IndexFunc(owners, func(svc *api.Service) bool { return isDatabase(&svc.Spec) }); at >= 0 {
		return owners[at]
	}
	return nil
}

// shortNames returns the names, besides its full one, that a service has on the networks of a client.
func shortNames(svc, client *api.Service) (names []string) {
	for _, network := range svc.Spec.Networks {
		if !slices.Contains(client.Spec.Networks, network) {
			continue
		}
		for _, name := range append([]string{svc.Spec.Alias}, svc.Spec.NetworkAliases[network]...) {
			if name != "" {
				names = append(names, strings.ToLower(name))
			}
		}
	}
	return names
}
