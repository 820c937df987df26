package api

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// This file has the front door's service, and what a front door and its node's daemon tell each other: the plan,
// the secrets, the counters and the access log.

const (
	// DoorServiceName is the service whose tasks are the front door.
	DoorServiceName = "orch-http"
	// DoorLabel is the label of nodes that says which are entrances. If a node has the value true, only
	// such nodes are. The value false excludes a node.
	DoorLabel = "entrance"
	// DoorHealthPath is for the health checks of load balancers, with any host name.
	DoorHealthPath = "/.well-known/orch-health"
)

// DoorPorts are the published ports of the front door. Its process has no right to listen below 1024.
var DoorPorts = []Port{
	{Published: 80, Target: 8080, Protocol: TCP},
	{Published: 443, Target: 8443, Protocol: TCP},
	{Published: 443, Target: 8443, Protocol: UDP},
}

// DoorSocket is where the front door finds its node's daemon, in its container.
const DoorSocket = "/run/orch-http/door.sock"

// DoorImage names the front door's image of a version of orch.
func DoorImage(version string) string {
	const most = 128 // characters of a tag
	tag := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("_.-", r) {
			return r
		}
		return '-'
	}, version)
	return "orch/http:" + tag[:min(len(tag), most)]
}

// IsDoor reports whether this is the service whose tasks are the front door.
func (s *Service) IsDoor() bool { return s != nil && s.Spec.Task.Door }

// AddedFor returns the service that the cluster runs on behalf of svc, or nil: the front door, if svc has a route.
func (s *Snapshot) AddedFor(svc *Service) *Service {
	if !svc.Spec.Routed() {
		return nil
	}
	if door := s.ServiceByName(DoorServiceName); door.IsDoor() {
		return door
	}
	return nil
}

// IsAdded reports whether the cluster runs the service with this name on behalf of other services.
func IsAdded(service string) bool { return service == DoorServiceName }

// Editable returns an error for a service that the leader keeps by itself, and would change back: the front door.
func (s *Service) Editable() error {
	if !s.IsDoor() {
		return nil
	}
	return Errorf(CodeInvalid, "service %s is the cluster's front door: it exists as long as a service has routes (see `orch http ls`), and runs on the nodes that the label %s selects",
		s.Spec.Name, DoorLabel)
}

// DoorPlan is the desired state of a node's front door, always as a whole.
type DoorPlan struct {
	Version    Version `json:"version"`
	Thumbprint string  `json:"thumbprint,omitempty"` // see HTTPSettings
	// TrustedProxies include the tasks of the trusted services, but not the ranges of TrustedLists.
	TrustedProxies []netip.Prefix `json:"trustedProxies,omitempty"`
	TrustedLists   []ListName     `json:"trustedLists,omitempty"`
	// Lists has the lists that the plan refers to, except empty ones. A list keeps its slice until it changes.
	Lists map[ListName][]netip.Prefix `json:"lists,omitempty"`
	// Blocked is set only if there are trusted proxies: the kernel drops the packets of other clients.
	Blocked []netip.Prefix `json:"blocked,omitempty"`
	// Drained has the addresses of the drained nodes, sorted. Health checks that enter the cluster there fail.
	Drained  []netip.Addr  `json:"drained,omitempty"`
	Routes   []DoorRoute   `json:"routes,omitempty"`   // sorted by host, then the longest path first
	Services []DoorService `json:"services,omitempty"` // sorted by name
}

// DoorRoute is a route with its service.
type DoorRoute struct {
	HTTPRoute
	Service string `json:"service"` // full name, for DoorPlan.Services, logs and metrics
	// AuthAddr is the virtual IP of the server of ForwardAuth, if that is a service. The front door then needs
	// no name server, which is away with the daemon.
	AuthAddr netip.Addr `json:"authAddr,omitzero"`
	// Connections is the service's limit.
	Connections Rate `json:"connections,omitzero"`
	// Exempt has the clients that neither Connections nor Rate applies to.
	Exempt Sources `json:"exempt,omitempty"`
}

// DoorService has the tasks of a service that has routes.
type DoorService struct {
	Name string `json:"name"`
	// Updating: a request that no task accepts waits for the next task, for ClientWait.
	Updating bool          `json:"updating,omitempty"`
	Backends []DoorBackend `json:"backends,omitempty"` // sorted by address
	// These fields are those of the service's Balance.
	KeepOutliers bool          `json:"keepOutliers,omitempty"`
	SlowStart    time.Duration `json:"slowStart,omitempty"`
	ClientWait   ClientWait    `json:"clientWait,omitempty"`
}

// DoorBackend is a task that serves requests.
type DoorBackend struct {
	Task TaskID     `json:"task"`
	Addr netip.Addr `json:"addr"`
	Here bool       `json:"here,omitempty"` // on the same node
	// Draining tasks answer the requests that they have, and get no new ones.
	Draining bool `json:"draining,omitempty"`
	// Percent is the share of the requests that a canary gets; 0: the task is no canary.
	Percent int `json:"percent,omitempty"`
	// Ports replace those of the routes: 0, and the ports of another version of the service than the task's.
	Ports map[uint16]uint16 `json:"ports,omitempty"`
	// Node runs the task, and Weight is that node's.
	Node   NodeID `json:"node,omitempty"`
	Weight uint16 `json:"weight,omitempty"`
	// OnTrial: see Service.IsOnTrial.
	OnTrial bool `json:"onTrial,omitempty"`
}

// SortRoutes sorts routes as in DoorPlan. It moves pointers, because routes are large.
func SortRoutes(routes []DoorRoute) {
	unsorted, order := slices.Clone(routes), make([]*DoorRoute, len(routes))
	for i := range unsorted {
		order[i] = &unsorted[i]
	}
	slices.SortFunc(order, CompareRoutes)
	for i, r := range order {
		routes[i] = *r
	}
}

// CompareRoutes is the order of routes in DoorPlan: by host, then the longest path first.
func CompareRoutes(a, b *DoorRoute) int {
	return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(len(b.Path), len(a.Path)), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Service, b.Service),
		cmp.Compare(a.RuleName(), b.RuleName()))
}

// DoorSecrets is what the front door needs besides its plan. Only nodes with a front door receive it: all
// at first, and then updates.
type DoorSecrets struct {
	// Update: only what changed since the message before. An empty value removes the entry. See With.
	Update bool `json:"update,omitempty"`
	// Certificates has the cluster's certificates by host name: each a chain and its key (PEM).
	Certificates map[string][]byte `json:"certificates,omitempty"`
	// Interim has certificates for names that wait for theirs. They count only if no other one fits.
	Interim map[string][]byte `json:"interim,omitempty"`
	// OwnCertificates has the certificates that routes name in HTTPRoute.Certificate, by the secret's name. They
	// have their own map, because a secret may be named like a host.
	OwnCertificates map[string][]byte `json:"ownCertificates,omitempty"`
	Users           map[string][]byte `json:"users,omitempty"` // htpasswd lines, by name of the secret
	// ResetKey lets a front door end the HTTP/3 connections of another one that was killed. It is the same in
	// the whole cluster. Empty in an update: unchanged.
	ResetKey []byte `json:"resetKey,omitempty"`
}

// With returns the secrets after a message that follows. It changes neither of them.
func (s *DoorSecrets) With(next *DoorSecrets) *DoorSecrets {
	if !next.Update {
		return next
	}
	resetKey := s.ResetKey
	if len(next.ResetKey) > 0 {
		resetKey = next.ResetKey
	}
	return &DoorSecrets{
		ResetKey:        resetKey,
		Update:          s.Update,
		Certificates:    updated(s.Certificates, next.Certificates),
		Interim:         updated(s.Interim, next.Interim),
		OwnCertificates: updated(s.OwnCertificates, next.OwnCertificates),
		Users:           updated(s.Users, next.Users),
	}
}

func updated(all, changed map[string][]byte) map[string][]byte {
	if len(changed) == 0 {
		return all
	}
	next := make(map[string][]byte, len(all)+len(changed))
	maps.Copy(next, all)
	maps.Copy(next, changed)
	maps.DeleteFunc(next, func(_ string, value []byte) bool { return len(value) == 0 })
	return next
}

// DoorStats are counters of a front door since its start.
type DoorStats struct {
	Connections int              `json:"connections"` // open now
	Services    []DoorServiceUse `json:"services,omitempty"`
	Failures    []DoorFailure    `json:"failures,omitempty"` // sorted by service, host and path
}

// DoorFailure is the last failed request of a route, if it failed within DoorFailureAge.
type DoorFailure struct {
	Service string    `json:"service"`
	Host    string    `json:"host"`           // of the route
	Path    string    `json:"path,omitempty"` // of the route
	Time    time.Time `json:"time"`
	Status  int       `json:"status"` // that the client got
	Cause   string    `json:"cause"`
}

// DoorFailures are the failures that the front doors of a node report.
type DoorFailures struct {
	Failures []DoorFailure `json:"failures,omitempty"`
}

// DoorFailureAge is how long a failed request is reported.
const DoorFailureAge = 5 * time.Minute

// DoorServiceUse counts the requests to a service with a class of status codes.
type DoorServiceUse struct {
	Service string `json:"service"`
	Class   string `json:"class"` // 1xx to 5xx
	// Buckets counts the requests by duration: up to each of DoorBuckets, and the longer ones last.
	Buckets []uint64      `json:"buckets"`
	Total   time.Duration `json:"total"`
	Waits   uint64        `json:"waits,omitempty"` // requests that had to wait for a task
}

// DoorBuckets are the upper bounds of the durations in DoorServiceUse.
var DoorBuckets = []time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond,
	2 * time.Second, 10 * time.Second, time.Minute,
}

// DoorRequest is a line of the front door's access log, as JSON.
type DoorRequest struct {
	Time    time.Time `json:"time"`              // when the request arrived
	Service string    `json:"service,omitempty"` // empty: no route fits the request
	Task    TaskID    `json:"task,omitempty"`    // empty: no task answered
	Client  string    `json:"client"`            // IP address
	Host    string    `json:"host"`
	Method  string    `json:"method"`
	Path    string    `json:"path"` // as the client sent it, without the query: it may have secrets
	// Protocol is such as HTTP/1.1 or HTTP/2.0.
	Protocol  string  `json:"protocol"`
	Status    int     `json:"status"`
	Bytes     int64   `json:"bytes"`    // of the answer's body, as sent
	Duration  float64 `json:"duration"` // seconds until the answer's end
	UserAgent string  `json:"userAgent,omitempty"`
	Referer   string  `json:"referer,omitempty"` // without its query
	// Error says why the service gave no answer, or no complete one.
	Error string `json:"error,omitempty"`
}

// SharesHostName reports whether two services have routes for the same host name.
func (s *ServiceSpec) SharesHostName(other *ServiceSpec) bool {
	return slices.ContainsFunc(s.HTTP, func(a HTTPRoute) bool {
		return slices.ContainsFunc(other.HTTP, func(b HTTPRoute) bool { return a.Host == b.Host })
	})
}
