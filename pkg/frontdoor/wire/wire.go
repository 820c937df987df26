// Package wire has the messages between a node's daemon and its front doors: JSON, one a line. It computes
// and applies the differences between two plans, because a node may have thousands of routes.
//
// The two processes may be of different versions: a front door lives until the leader replaces it, and then
// for up to an hour while its connections end. Both ignore messages and fields that they do not know. So a
// new version may add fields whose zero value means what was true before. It never renames a field, gives it
// another meaning or stops sending it. What needs an answer from a new front door depends on a field of its
// first message.
package wire

import (
	"bytes"
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

// ToDoor is a message of the daemon. One field is set.
type ToDoor struct {
	Plan    *Change          `json:"plan,omitempty"`
	Secrets *api.DoorSecrets `json:"secrets,omitempty"`
	// Ingress answers FromDoor.Ingress with the address of a node.
	Ingress netip.Addr `json:"ingress,omitzero"`
	Paths   *Paths     `json:"paths,omitempty"`
}

// Paths is what the daemon's probes have shown. The daemon repeats it while a path is bad.
type Paths struct {
	Bad map[api.NodeID]loadbalancer.Path `json:"bad,omitempty"`
}

// FromDoor is a message of a front door. The first one has Task or Ingress.
type FromDoor struct {
	Task api.TaskID `json:"task,omitempty"`
	// Serves: it has secrets and a plan already, from an earlier connection.
	Serves bool `json:"serves,omitempty"`
	// Lists: it knows named lists, and HTTPRoute.Via. Without it, a front door gets no plan: it would open the routes with via.
	Lists   bool           `json:"lists,omitempty"`
	Applied uint64         `json:"applied,omitempty"` // number of the last change in force
	Stats   *api.DoorStats `json:"stats,omitempty"`
	// Responses were sent since the last message with this field.
	Responses []api.TaskResponses `json:"responses,omitempty"`
	// Ejections replace those of the last message with this field.
	Ejections *outlier.Ejections `json:"ejections,omitempty"`
	// Ingress asks at which node a client's connection entered the cluster. The question has a connection to the
	// daemon of its own, which ends without an answer if the daemon does not know.
	Ingress *Connection `json:"ingress,omitempty"`
}

// Connection is a TCP connection as the front door sees it.
type Connection struct {
	Client netip.AddrPort `json:"client"`
	Door   netip.AddrPort `json:"door"`
}

// Change turns the previous plan of a connection into the next one.
type Change struct {
	Number uint64 `json:"number"` // ascending from 1
	// Plan has all fields except the routes, the blocks and the lists, and has only the services that changed.
	Plan api.DoorPlan `json:"plan"`
	// Gone are the names of services that the next plan lacks.
	Gone []string `json:"gone,omitempty"`
	// Blocked replaces the plan's list; nil: it stays.
	Blocked *[]netip.Prefix `json:"blocked,omitempty"`
	// Lists has the named lists that changed. A list without ranges is gone.
	Lists map[api.ListName][]netip.Prefix `json:"lists,omitempty"`
	// Routes has all routes of each service whose routes changed.
	Routes map[string][]api.DoorRoute `json:"routes,omitempty"`
}

// Diff returns the change from one plan to another. It is quick if the plans share their unchanged lists, as
// those of routing.Planner and Apply do.
func Diff(from, to *api.DoorPlan) Change {
	c := Change{Plan: *to, Lists: changedLists(from.Lists, to.Lists)}
	c.Plan.Routes, c.Plan.Services, c.Plan.Blocked, c.Plan.Lists = nil, nil, nil, nil
	if !sameList(from.Blocked, to.Blocked) {
		c.Blocked = new(append([]netip.Prefix{}, to.Blocked...)) // not null
	}
	if !sameList(from.Services, to.Services) {
		changed := make(map[string]bool)
		differences(from.Services, to.Services, compareServices, sameService, func(s *api.DoorService) { changed[s.Name] = true })
		for _, s := range to.Services {
			if changed[s.Name] {
				c.Plan.Services = append(c.Plan.Services, s)
				delete(changed, s.Name)
			}
		}
		c.Gone = api.SortedKeys(changed)
	}
	if !sameList(from.Routes, to.Routes) {
		c.Routes = make(map[string][]api.DoorRoute)
		differences(from.Routes, to.Routes, api.CompareRoutes, sameRoute, func(r *api.DoorRoute) { c.Routes[r.Service] = nil })
		for _, r := range to.Routes {
			if routes, changed := c.Routes[r.Service]; changed {
				c.Routes[r.Service] = append(routes, r)
			}
		}
	}
	return c
}

// differences visits the elements that are in only one of two sorted lists, or differ between them.
func differences[T any](a, b []T, compare func(a, b *T) int, same func(a, b *T) bool, visit func(*T)) {
	for len(a) > 0 && len(b) > 0 {
		order := compare(&a[0], &b[0])
		switch {
		case order < 0:
			visit(&a[0])
		case order > 0:
			visit(&b[0])
		case !same(&a[0], &b[0]):
			visit(&a[0])
		}
		if order <= 0 {
			a = a[1:]
		}
		if order >= 0 {
			b = b[1:]
		}
	}
	for _, rest := range [][]T{a, b} {
		for i := range rest {
			visit(&rest[i])
		}
	}
}

func compareServices(a, b *api.DoorService) int { return cmp.Compare(a.Name, b.Name) }

func sameService(a, b *api.DoorService) bool {
	sameWait := a.Updating == b.Updating && a.ClientWait == b.ClientWait
	sameShares := a.KeepOutliers == b.KeepOutliers && a.SlowStart == b.SlowStart
	if sameWait && sameShares && sameList(a.Backends, b.Backends) {
		return true
	}
	return reflect.DeepEqual(a, b)
}

func sameRoute(a, b *api.DoorRoute) bool { return reflect.DeepEqual(a, b) }

// Empty reports whether the change makes no difference but for the version.
func (c *Change) Empty(last *api.DoorPlan) bool {
	sameProxies := slices.Equal(c.Plan.TrustedProxies, last.TrustedProxies) && slices.Equal(c.Plan.TrustedLists, last.TrustedLists)
	return len(c.Plan.Services)+len(c.Gone)+len(c.Routes)+len(c.Lists) == 0 && c.Blocked == nil &&
		c.Plan.Thumbprint == last.Thumbprint && sameProxies && slices.Equal(c.Plan.Drained, last.Drained)
}

// Apply returns the plan after a change. It shares the lists that the change leaves as they are.
func (c *Change) Apply(last *api.DoorPlan) *api.DoorPlan {
	next := c.Plan
	next.Services, next.Routes, next.Blocked = last.Services, last.Routes, last.Blocked
	next.Lists = withLists(last.Lists, c.Lists)
	if c.Blocked != nil {
		next.Blocked = *c.Blocked
	}
	if len(c.Plan.Services)+len(c.Gone) > 0 {
		changed := make(map[string]bool)
		for _, s := range c.Plan.Services {
			changed[s.Name] = true
		}
		for _, name := range c.Gone {
			changed[name] = true
		}
		next.Services = replace(last.Services, c.Plan.Services, compareServices, func(s *api.DoorService) bool { return changed[s.Name] })
	}
	if len(c.Routes) > 0 {
		var routes []api.DoorRoute
		for _, name := range api.SortedKeys(c.Routes) {
			routes = append(routes, c.Routes[name]...)
		}
		api.SortRoutes(routes)
		next.Routes = replace(last.Routes, routes, api.CompareRoutes, func(r *api.DoorRoute) bool { _, changed := c.Routes[r.Service]; return changed })
	}
	return &next
}

// replace returns a sorted list with other elements instead of the outdated ones.
func replace[T any](list, others []T, compare func(a, b *T) int, outdated func(*T) bool) []T {
	next := make([]T, 0, len(list)+len(others))
	for i := range list {
		if outdated(&list[i]) {
			continue
		}
		for len(others) > 0 && compare(&others[0], &list[i]) < 0 {
			next, others = append(next, others[0]), others[1:]
		}
		next = append(next, list[i])
	}
	return append(next, others...)
}

// sameList reports whether two lists share their memory.
func sameList[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// SecretsSince returns the message that updates a front door's secrets from before to now, or nil if
// nothing changed.
func SecretsSince(before, now *api.DoorSecrets) *api.DoorSecrets {
	if before == nil || now == nil {
		return now
	}
	if before == now {
		return nil
	}
	m := &api.DoorSecrets{
		Update:       true,
		Certificates: changed(before.Certificates, now.Certificates), OwnCertificates: changed(before.OwnCertificates, now.OwnCertificates),
		Interim: changed(before.Interim, now.Interim), Users: changed(before.Users, now.Users),
	}
	if !bytes.Equal(before.ResetKey, now.ResetKey) {
		m.ResetKey = now.ResetKey
	}
	if len(m.ResetKey)+len(m.Certificates)+len(m.Interim)+len(m.OwnCertificates)+len(m.Users) == 0 {
		return nil
	}
	return m
}

// changed returns the entries that differ, and nil for those that are gone.
func changed(before, now map[string][]byte) map[string][]byte {
	out := make(map[string][]byte)
	for name, value := range now {
		if !bytes.Equal(before[name], value) {
			out[name] = value
		}
	}
	for name := range before {
		if _, is := now[name]; !is {
			out[name] = nil
		}
	}
	return out
}
