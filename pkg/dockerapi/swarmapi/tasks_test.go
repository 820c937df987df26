package swarmapi

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// taskState has tasks of a service, a job and a removed service.
func taskState() *api.Snapshot {
	ports := []api.Port{{Published: 80, Target: 8080, Protocol: api.TCP}, {Published: 90, Target: 9090, Protocol: api.TCP, Host: true}}
	changes := []api.Change{
		{Cluster: &api.Cluster{ID: "c1", Pool: "10.128.0.0/10"}},
		{Node: &api.Node{ID: "n1", Hostname: "one"}},
		{Network: &api.Network{ID: "net1", Name: "front"}},
		{Service: &api.Service{ID: "s-web", SpecVersion: 5, Ports: ports, Spec: api.ServiceSpec{
			Name: "web", Mode: api.ModeReplicated, Labels: map[string]string{"a": "b"}, Ports: ports,
		}}},
		{Service: &api.Service{ID: "s-job", SpecVersion: 5, Spec: api.ServiceSpec{Name: "job", Mode: api.ModeReplicatedJob}}},
	}
	add := func(id api.TaskID, service string, version api.Index, desired api.DesiredState, state api.TaskState, endpoint api.EndpointState) {
		changes = append(changes, api.Change{Task: &api.Task{
			ID: id, ServiceID: api.ServiceID("s-" + service), ServiceName: service, Stack: "blog", Slot: 1, NodeID: "n1", SpecVersion: version,
			Networks: []api.NetworkID{"net1"}, Desired: desired, Status: api.TaskStatus{State: state},
			Endpoint: api.Endpoint{Addr: netip.MustParseAddr("10.128.0.7"), State: endpoint},
		}})
	}
	add("t1", "web", 5, api.DesiredRun, api.TaskRunning, api.EndpointReady)
	add("t2", "web", 5, api.DesiredRun, api.TaskRunning, api.EndpointPending)
	add("t3", "web", 4, api.DesiredDrain, api.TaskRunning, api.EndpointDraining)
	add("t4", "web", 5, api.DesiredRun, api.TaskFailed, api.EndpointGone)
	add("t5", "job", 5, api.DesiredRemove, api.TaskComplete, api.EndpointGone)
	add("t6", "gone", 5, api.DesiredDrain, api.TaskRunning, api.EndpointDraining)
	add("t7", "gone", 5, api.DesiredRemove, api.TaskShutdown, api.EndpointGone)
	changes[len(changes)-1].Task.Status.Removed = true
	add("t8", "gone", 5, api.DesiredRemove, api.TaskComplete, api.EndpointGone) // its container is left
	return new(api.Snapshot).With(changes)
}

func TestTasksInSwarmsTerms(t *testing.T) {
	list, err := listTasks(taskState(), filtered(""))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, task := range list {
		line := fmt.Sprintf("%s slot %d, %s, desired %s, iteration %v:", task.ID, task.Slot, task.Status.State, task.DesiredState, task.JobIteration)
		for _, a := range task.NetworksAttachments {
			line += fmt.Sprintf(" %s%v", a.Network.Spec.Name, a.Addresses)
		}
		got = append(got, line)
	}
	expect(t, "tasks", got, []string{
		"t1 slot 1, running, desired running, iteration <nil>: ingress[10.128.0.7/10] front[10.128.0.7/10]",
		"t2 slot 1, starting, desired running, iteration <nil>: ingress[10.128.0.7/10] front[10.128.0.7/10]",
		"t3 slot 1, running, desired shutdown, iteration <nil>: ingress[10.128.0.7/10] front[10.128.0.7/10]",
		"t4 slot 1, failed, desired shutdown, iteration <nil>: ingress[] front[]",
		"t5 slot 0, complete, desired complete, iteration 5: front[]",
		"t6 slot 1, running, desired remove, iteration <nil>: front[10.128.0.7/10]",
		"t8 slot 1, remove, desired remove, iteration <nil>: front[]",
	})
	expect(t, "ports", list[0].Status.PortStatus.Ports, []swarm.PortConfig{{Protocol: "tcp", TargetPort: 9090, PublishedPort: 90, PublishMode: "host"}})
}

func TestTaskFilters(t *testing.T) {
	for filters, want := range map[string]string{
		`{"service":["web"],"desired-state":["Running"]}`: "t1 t2 ",
		`{"service":["s-w"],"_up-to-date":["true"]}`:      "t1 t2 t4 ",
		`{"service":["web","job"],"id":["t5","t6"]}`:      "t5 ",
		`{"label":["a=b"],"node":["one"]}`:                "t1 t2 t3 t4 ",
		`{"label":["com.docker.stack.namespace=blog"]}`:   "t1 t2 t3 t4 t5 t6 t8 ",
		`{"name":["job.n1.t"],"runtime":["container"]}`:   "t5 ",
		`{"runtime":["plugin"]}`:                          "",
		`{"service":["gone"]}`:                            "service gone not found",
		`{"node":["two"]}`:                                "node two not found",
		`{"desired-state":["up"]}`:                        "invalid desired-state filter: 'up'",
		`{"mode":["global"]}`:                             "invalid filter 'mode'",
	} {
		var got string
		list, err := listTasks(taskState(), filtered(filters))
		for _, task := range list {
			got += task.ID + " "
		}
		if err != nil {
			got = err.Error()
		}
		expect(t, filters, got, want)
	}
}
