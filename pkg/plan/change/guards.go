package change

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// This file has the table of all guards. A change that loses one is a lapse: guard_lapses.go and guard_routes.go find the
// two forms of each object. An edited list or another limit loses none.
//
// Each field of a spec is in a row here, or has its reason in TestEveryFieldIsJudged. If a rollback must keep a new
// guard, add it to api.ServiceSpec.GuardedBackTo too.

// guard is a protection of an object of type T.
type guard[T any] struct {
	loss Loss
	// fields are the fields that make the guard, as TYPE.FIELD.
	fields string
	// what follows "loses" in the message.
	what   string
	isLost func(old, next T) bool
}

// The losses that several kinds of objects have.
const (
	lossAllow     Loss = "allow"
	lossLimit     Loss = "limit"
	lossInternal  Loss = "internal"
	lossEncrypted Loss = "encrypted"
)

// servicePort is a published port with the spec of its service.
type servicePort struct {
	api.Port
	of *api.ServiceSpec
}

// portGuards are accepted by the name of the port's service.
var portGuards = []guard[servicePort]{
	{lossAllow, "Port.Allow", "its x-orch.allow, and will answer all clients", func(old, next servicePort) bool {
		return old.Allow.Restricts() && !next.Allow.Restricts() && next.Exposure() != api.ExposedToNode
	}},
	{"host_ip", "Port.HostIP", "its local or private host_ip, and will answer other machines", func(old, next servicePort) bool {
		return old.LosesAddress(next.Port)
	}},
	{lossLimit, "Port.Limit", "its x-orch.limit", func(old, next servicePort) bool {
		isLimited := next.Limit.Count > 0 || next.of.Connections.Count > 0
		return old.Limit.Count > 0 && !isLimited && next.Exposure() != api.ExposedToNode
	}},
}

// accessGuards decide who may use a route. All guards of routes are accepted by the host name.
var accessGuards = []guard[*api.HTTPRoute]{
	{"login", "HTTPRoute.Auth HTTPRoute.ForwardAuth", "its login (auth or forward_auth)", func(old, next *api.HTTPRoute) bool {
		return countLogins(next) < countLogins(old)
	}},
	{lossAllow, "HTTPRoute.Allow HTTPRoute.AllowLists", "its allow, and will answer all addresses", func(old, next *api.HTTPRoute) bool {
		becomesVia := next.Via == allowOf(old) && old.Via == "" // orch advises that for a list of proxies
		return allowOf(old).Restricts() && !allowOf(next).Restricts() && !becomesVia
	}},
	{lossAllow, "RouteRule.When", "the ClientIP of its rule, and will answer all addresses", func(old, next *api.HTTPRoute) bool {
		return hasClientRule(old) && !hasClientRule(next) && !next.Guarded()
	}},
	{"via", "HTTPRoute.Via", "its via, and will answer clients that bypass the proxy", func(old, next *api.HTTPRoute) bool {
		return old.Via.Restricts() && !next.Via.Restricts()
	}},
	{"closed", "RouteRule.Closed", "the label that has kept it closed, and will answer everybody", func(old, next *api.HTTPRoute) bool {
		return old.Closed() != "" && !next.Guarded()
	}},
}

// requestGuards protect a route's requests, or its service from them.
var requestGuards = []guard[*api.HTTPRoute]{
	{"https", "HTTPRoute.Plain", "its redirect to HTTPS", func(old, next *api.HTTPRoute) bool {
		return !old.Plain && next.Plain
	}},
	{"rate", "HTTPRoute.Rate", "its rate", func(old, next *api.HTTPRoute) bool {
		return old.Rate.Count > 0 && next.Rate.Count == 0
	}},
	{"max_body", "HTTPRoute.MaxBody", "its max_body", func(old, next *api.HTTPRoute) bool {
		return old.MaxBody > 0 && next.MaxBody == 0
	}},
	{"headers", "HTTPRoute.RequestHeaders", "the removal of a request header, which clients can then send", func(old, next *api.HTTPRoute) bool {
		return slices.ContainsFunc(api.SortedKeys(old.RequestHeaders), func(name string) bool {
			return old.RequestHeaders[name] == "" && !hasHeader(next.RequestHeaders, name)
		})
	}},
	responseHeader("Strict-Transport-Security"),
	responseHeader("Content-Security-Policy"),
	responseHeader("X-Frame-Options"),
}

// backendGuards protect a request on its way to a task. The task's version must expect them, so a rollback restores the
// earlier ones.
var backendGuards = []guard[*api.HTTPRoute]{
	{"https", "HTTPRoute.Protocol", "protocol: https towards its tasks", func(old, next *api.HTTPRoute) bool {
		return old.Protocol == api.ProtocolHTTPS && next.Protocol != api.ProtocolHTTPS
	}},
}

// networkGuards are accepted by the network's name.
var networkGuards = []guard[*api.Network]{
	{lossInternal, "NetworkSpec.Internal", "internal, so its tasks can call the outside", func(old, next *api.Network) bool {
		return old.Internal && !next.Internal
	}},
	{lossEncrypted, "NetworkSpec.Encrypted", "the option encrypted", func(old, next *api.Network) bool {
		return old.Encrypted && !next.Encrypted
	}},
}

// placedSpec is a version of a service, with a state that has its networks.
type placedSpec struct {
	*api.ServiceSpec
	in *api.Snapshot
}

// ruleGuards apply to a service's tasks at once. All guards of services are accepted by the service's name.
var ruleGuards = []guard[placedSpec]{
	{"reach", "ServiceSpec.Reach Reach.Learn", "its list of x-orch.reach, and may call everything", func(old, next placedSpec) bool {
		canCall := next.Task.NetworkMode != api.NetworkNone
		return old.Reach.Restricts() && !next.in.NetworkOwner(next.ServiceSpec).Reach.Restricts() && canCall
	}},
	{lossLimit, "ServiceSpec.Connections", "its x-orch.limit", func(old, next placedSpec) bool {
		hasUnlimitedPort := slices.ContainsFunc(next.Ports, func(p api.Port) bool { return p.Limit.Count == 0 })
		return old.Connections.Count > 0 && next.Connections.Count == 0 && (hasUnlimitedPort || next.Routed())
	}},
	{lossLimit, "ServiceSpec.Exempt", "its limits, because x-orch.exempt has all addresses", func(old, next placedSpec) bool {
		return old.HasLimits() && !exemptsAll(old.Exempt) && exemptsAll(next.Exempt)
	}},
}

// membershipGuards come from the networks that a service joins. If a network itself loses the guard, only that counts.
var membershipGuards = []guard[placedSpec]{
	{lossInternal, "ServiceSpec.Networks", "its isolation: it joins a network that is not internal, and can call the outside", func(old, next placedSpec) bool {
		return old.in.KeepsInside(old.ServiceSpec) && next.in.KeepsInside(old.ServiceSpec) && !next.in.KeepsInside(next.ServiceSpec)
	}},
	{lossEncrypted, "ServiceSpec.Networks", "its last encrypted network", func(old, next placedSpec) bool {
		return old.EncryptedNetwork(old.in) != nil && next.in.LosesEncryption(old.ServiceSpec, next.ServiceSpec)
	}},
}

// fenceGuards keep two tasks from running at once. Like containerGuards, they go back with a rollback.
var fenceGuards = []guard[placedSpec]{
	{"singleton", "TaskSpec.Singleton", "x-orch.singleton, and can run twice while a node is cut off", func(old, next placedSpec) bool {
		return old.Task.Singleton && !database.IsAutoSingleton(old.ServiceSpec) && !next.Task.Singleton
	}},
}

// containerGuards confine a task's program. They are a part of its version, so a rollback restores the earlier ones:
// an earlier image may not start with them.
var containerGuards = []guard[*api.TaskSpec]{
	{"network_mode", "TaskSpec.NetworkMode", "its own network: with network_mode: host, all its ports answer at the node's addresses", func(old, next *api.TaskSpec) bool {
		return old.NetworkMode != api.NetworkHost && next.NetworkMode == api.NetworkHost
	}},
	{"network_mode", "TaskSpec.NetworkMode", "the network of another service, such as its VPN", func(old, next *api.TaskSpec) bool {
		return old.NetworkMode.Owner() != "" && next.NetworkMode == ""
	}},
	{"user", "TaskSpec.User", "its user, and may run as root", func(old, next *api.TaskSpec) bool {
		return !mayBeRoot(old.User) && mayBeRoot(next.User)
	}},
	{"read_only", "TaskSpec.ReadOnly", "read_only", func(old, next *api.TaskSpec) bool {
		return old.ReadOnly && !next.ReadOnly
	}},
	{"read_only", "TaskSpec.Mounts", "the option ro of a mount, and can change its files", func(old, next *api.TaskSpec) bool {
		return slices.ContainsFunc(old.Mounts, func(m api.Mount) bool { return m.ReadOnly && !isWritable(old, m) && isWritable(next, m) })
	}},
	{"cap_drop", "TaskSpec.CapDrop ContainerOptions.Privileged", "its cap_drop", func(old, next *api.TaskSpec) bool {
		return dropsCapabilities(old) && !dropsCapabilities(next)
	}},
	{"security_opt", "ContainerOptions.SecurityOpt", "no-new-privileges or a profile in its security_opt", func(old, next *api.TaskSpec) bool {
		kept := confinements(next)
		return slices.ContainsFunc(confinements(old), func(name string) bool { return !slices.Contains(kept, name) })
	}},
}

func countLogins(r *api.HTTPRoute) (n int) {
	if r.Auth != "" {
		n++
	}
	if r.ForwardAuth != nil {
		n++
	}
	return n
}

func allowOf(r *api.HTTPRoute) api.Sources { return api.SourcesOf(r.Allow).WithLists(r.AllowLists...) }

func hasClientRule(r *api.HTTPRoute) bool { return r.Rule != nil && testsClient(r.Rule.When) }

func testsClient(c api.Condition) bool {
	return c.Op == api.WhenClient || slices.ContainsFunc(c.Of, testsClient)
}

func responseHeader(name string) guard[*api.HTTPRoute] {
	return guard[*api.HTTPRoute]{"headers", "HTTPRoute.ResponseHeaders", "its header " + name, func(old, next *api.HTTPRoute) bool {
		return hasHeader(old.ResponseHeaders, name) && !hasHeader(next.ResponseHeaders, name)
	}}
}

func hasHeader(headers map[string]string, name string) bool {
	return slices.ContainsFunc(api.SortedKeys(headers), func(key string) bool { return strings.EqualFold(key, name) })
}

func exemptsAll(exempt api.Sources) bool { return exempt != "" && !exempt.Restricts() }

// mayBeRoot also holds without a user, because most images have none.
func mayBeRoot(userAndGroup string) bool {
	user, _, _ := strings.Cut(userAndGroup, ":")
	return user == "" || user == "0" || user == "root"
}

// isWritable reports whether a task can write to the source of a mount.
func isWritable(task *api.TaskSpec, m api.Mount) bool {
	return m.Source != "" && slices.ContainsFunc(task.Mounts, func(o api.Mount) bool { return o.Source == m.Source && !o.ReadOnly })
}

func dropsCapabilities(task *api.TaskSpec) bool {
	return len(task.CapDrop) > 0 && !task.Options().Privileged
}

// confinements returns the names of the options in security_opt that restrict a task.
func confinements(task *api.TaskSpec) (names []string) {
	for _, option := range task.Options().SecurityOpt {
		name, value := option, ""
		if at := strings.IndexAny(option, "=:"); at >= 0 {
			name, value = option[:at], option[at+1:]
		}
		if !slices.Contains([]string{"false", "unconfined", "disable"}, value) {
			names = append(names, name)
		}
	}
	return names
}
