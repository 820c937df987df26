package addresses

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestHostPorts(t *testing.T) {
	const warning = "n1 holds 192.0.2.10, but runs no task for the port 80/tcp, which has mode: host; n2 runs one"
	for name, tt := range map[string]struct {
		tasks  []string // service, node and state
		better []api.NodeID
		warns  bool
	}{
		"only on other nodes":      {[]string{"proxy n2 ready", "proxy n3 ready"}, []api.NodeID{"n2", "n3"}, true},
		"also here":                {[]string{"proxy n1 ready", "proxy n2 ready"}, nil, false},
		"not ready anywhere":       {[]string{"proxy n2 starting"}, nil, false},
		"the first task starts":    {[]string{"proxy n1 starting", "proxy n2 ready"}, nil, true},
		"a task starts again":      {[]string{"proxy n1 failed", "proxy n1 starting", "proxy n2 ready"}, []api.NodeID{"n2"}, true},
		"a move would cost a port": {[]string{"mail n1 ready", "proxy n2 ready"}, nil, true},
		"one node has all":         {[]string{"mail n1 ready", "proxy n2 ready", "mail n3 ready", "proxy n3 ready"}, []api.NodeID{"n3"}, true},
		"other kinds of ports":     {[]string{"ingress n2 ready", "local n2 ready"}, nil, false},
	} {
		snap := threeNodes()
		snap.Tasks, snap.Services = map[api.TaskID]*api.Task{}, map[api.ServiceID]*api.Service{
			"proxy":   {Ports: []api.Port{{Published: 80, Protocol: api.TCP, Host: true}}},
			"mail":    {Ports: []api.Port{{Published: 25, Protocol: api.TCP, Host: true}}},
			"ingress": {Ports: []api.Port{{Published: 81, Protocol: api.TCP}}},
			"local":   {Ports: []api.Port{{Published: 82, Protocol: api.TCP, Host: true, HostIP: netip.MustParseAddr("127.0.0.1")}}},
		}
		for i, text := range tt.tasks {
			words := strings.Fields(text)
			task := &api.Task{ServiceID: api.ServiceID(words[0]), NodeID: api.NodeID(words[1]), Desired: api.DesiredRun}
			task.Status.State = map[string]api.TaskState{"ready": api.TaskRunning, "starting": api.TaskStarting, "failed": api.TaskFailed}[words[2]]
			if words[2] == "ready" {
				task.Endpoint.State = api.EndpointReady
			}
			snap.Tasks[api.TaskID(fmt.Sprint(i))] = task
		}
		better, _ := betterNodes(snap, free, "n1")
		if diff := cmp.Diff(tt.better, better); diff != "" {
			t.Errorf("%s: better nodes (-want +got):\n%s", name, diff)
		}
		if got := strings.Join(warnPorts(snap, free, "n1"), ""); tt.warns && got != warning || !tt.warns && got != "" {
			t.Errorf("%s: the warning is %q", name, got)
		}
	}
}
