package change

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// noGuards has, by type, the fields whose loss takes no protection away. A field that leads to another type of this
// table is listed too.
var noGuards = map[string][]string{
	"NetworkSpec": {"Name External"},
	"Port": {
		"Published Target Protocol",
		"Host", // it chooses nodes, not clients
	},
	"HTTPRoute": {
		"Host Path Rule Redirect",  // guard_routes.go follows the requests to their next route
		"Port Strip ProxyProtocol", // how the tasks expect their requests
		"Certificate",              // without it, the cluster gets one
		"Sticky Compress",
	},
	"RouteRule": {"Name Priority Shared Yields Redirects"}, // they choose among routes that each keep their guards
	"Reach":     {"Targets"},                               // an edited list
	"ServiceSpec": {
		"Task Ports HTTP",
		"Name Alias Labels Mode Replicas MaxConcurrent Job OnAddressChange PreStartStep DependsOn",
		"NetworkAliases Links EndpointMode Expose Balance Return", // names and paths; the networks decide who may call
		"FailOnErrors IgnoreErrors Canary Placement Update Rollback Restart ProgressDeadline",
		"ManyWriters Backups", // they concern data: see lapses.go
	},
	"TaskSpec": {
		"Container",
		"Image Pin RegistryAuth Entrypoint Command Env WorkingDir Hostname Labels Files Hooks", // only the program knows what they mean
		"Health Limits Reservations Init StopSignal StopGrace Log Attended Door Forced",
		"CapAdd ClusterSocket", // they grant something, and their loss closes
	},
	"ContainerOptions": {
		"Annotations Domainname TTY StdinOpen ExtraHosts DNS DNSSearch DNSOptions Runtime Sysctls Ulimits StorageOpt",
		"ShmBytes MemorySwapBytes OOMScoreAdj CPUShares CPUSet",
		"GroupAdd UsernsMode PidMode IPCMode CgroupMode Devices DeviceRequests DeviceCgroupRules", // they grant something
	},
}

func guardedFields[T any](guards []guard[T]) (fields []string) {
	for _, g := range guards {
		fields = append(fields, strings.Fields(g.fields)...)
	}
	return fields
}

// A new key must say whether it is a guard.
func TestEveryFieldIsJudged(t *testing.T) {
	judged := make(map[string]bool)
	for _, field := range slices.Concat(guardedFields(portGuards), guardedFields(accessGuards), guardedFields(requestGuards), guardedFields(backendGuards),
		guardedFields(networkGuards),
		guardedFields(ruleGuards), guardedFields(membershipGuards), guardedFields(fenceGuards), guardedFields(containerGuards)) {
		judged[field] = true
	}
	for name, lines := range noGuards {
		for _, field := range strings.Fields(strings.Join(lines, " ")) {
			if judged[name+"."+field] {
				t.Errorf("%s.%s is both a guard and none", name, field)
			}
			judged[name+"."+field] = true
		}
	}
	for _, spec := range []any{api.NetworkSpec{}, api.Port{}, api.HTTPRoute{}, api.RouteRule{}, api.Reach{}, api.ServiceSpec{}, api.TaskSpec{}, api.ContainerOptions{}} {
		of := reflect.TypeOf(spec)
		for _, field := range reflect.VisibleFields(of) {
			name := of.Name() + "." + field.Name
			if !judged[name] {
				t.Errorf("%s: give it a row in guards.go if it protects something, and else add it to noGuards", name)
			}
			delete(judged, name)
		}
	}
	for name := range judged {
		t.Errorf("%s does not exist", name)
	}
}
