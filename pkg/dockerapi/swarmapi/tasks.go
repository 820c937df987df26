package swarmapi

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/find"
)

var taskStates = []string{
	"new", "allocated", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running",
	"complete", "shutdown", "failed", "rejected", "remove", "orphaned",
}

// taskFilters returns the filters of a request, with IDs in place of the names of services and nodes.
func taskFilters(snap *api.Snapshot, r *http.Request) (dialect.Filters, error) {
	f, err := dialect.FiltersOf(r, "_up-to-date", "desired-state", "id", "label", "name", "node", "runtime", "service")
	if err != nil {
		return nil, err
	}
	for i, ref := range f["service"] {
		svc, err := findService(snap, ref)
		if err != nil {
			return nil, err
		}
		f["service"][i] = string(svc.ID)
	}
	for i, ref := range f["node"] {
		n, err := findNode(snap, ref)
		if err != nil {
			return nil, err
		}
		f["node"][i] = string(n.ID)
	}
	for i, state := range f["desired-state"] {
		f["desired-state"][i] = strings.ToLower(state)
	}
	return f, checkFilter(f, "desired-state", taskStates...)
}

// taskMatches reports whether a list with these filters has a task. An ended task of a removed service is listed
// while a node removes its container, and in the state remove: `docker stack rm` waits for ever if it has seen an ended one.
func taskMatches(snap *api.Snapshot, t *api.Task, f dialect.Filters) bool {
	if !f.Is("service", string(t.ServiceID)) || !f.Is("node", string(t.NodeID)) || !f.Begins("id", string(t.ID)) {
		return false
	}
	svc := snap.Services[t.ServiceID]
	var labels map[string]string
	switch {
	case svc == nil && !t.IsLive() && !snap.AwaitsRemoval(t):
		return false
	case svc != nil && isOwn(svc) && len(f["service"]) == 0:
		return false
	case len(f["_up-to-date"]) > 0 && (svc == nil || t.SpecVersion < svc.SpecVersion):
		return false
	case svc != nil:
		labels = svc.Spec.Labels
	}
	return f.Is("desired-state", string(desiredState(svc, t))) && f.Is("runtime", string(swarm.RuntimeContainer)) &&
		f.Begins("name", taskName(svc, t)) && f.Labels("label", dockerview.Labels(t.Stack, labels))
}

func listTasks(snap *api.Snapshot, r *http.Request) ([]*swarm.Task, error) {
	f, err := taskFilters(snap, r)
	if err != nil {
		return nil, err
	}
	list, view := []*swarm.Task{}, newTaskView(snap)
	for _, t := range snap.Tasks {
		if !taskMatches(snap, t, f) {
			continue
		}
		shown, err := view.task(t)
		if err != nil {
			return nil, err
		}
		list = append(list, shown)
	}
	slices.SortFunc(list, func(a, b *swarm.Task) int { return cmp.Compare(a.ID, b.ID) })
	return list, nil
}

// findTask finds a task by ID, unique ID prefix, or Swarm's name, which ends with the ID.
func findTask(snap *api.Snapshot, ref string) (*api.Task, error) {
	if t := snap.Tasks[api.TaskID(ref[strings.LastIndex(ref, ".")+1:])]; t != nil {
		return t, nil
	}
	t, err := find.Task(snap, ref)
	return t, inSwarmsWords(err, api.KindTask, ref)
}

func inspectTask(snap *api.Snapshot, r *http.Request) (*swarm.Task, error) {
	t, err := findTask(snap, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return newTaskView(snap).task(t)
}

// slot returns Swarm's number of a task's slot. Those of a job begin at 0.
func slot(svc *api.Service, t *api.Task) int {
	if svc != nil && svc.Spec.Mode.Job() {
		return max(0, t.Slot-1)
	}
	return t.Slot
}

// taskName returns Swarm's name of a task: SERVICE.SLOT.ID, with the node's ID in place of the slot 0.
func taskName(svc *api.Service, t *api.Task) string {
	named := api.Task{ServiceName: t.ServiceName, Slot: slot(svc, t), NodeID: t.NodeID}
	return named.Name() + "." + string(t.ID)
}

// desiredState returns Swarm's desired state of a task. svc is nil if it was removed.
func desiredState(svc *api.Service, t *api.Task) swarm.TaskState {
	if svc == nil {
		return swarm.TaskStateRemove
	}
	isCurrentRun := svc.Spec.Mode.Job() && svc.Spec.Job == nil && t.SpecVersion >= svc.SpecVersion
	switch {
	case isCurrentRun && (t.IsActive() || t.Completed(svc)):
		return swarm.TaskStateComplete
	case t.IsActive():
		return swarm.TaskStateRunning
	}
	return swarm.TaskStateShutdown
}

// taskView converts tasks to the format of Docker's API. It converts each network and each spec only once.
type taskView struct {
	snap     *api.Snapshot
	ingress  *api.Network // may be nil
	networks map[api.NetworkID]swarm.Network
	specs    map[specKey]swarm.TaskSpec
}

type specKey struct {
	service api.ServiceID
	version api.Index
}

func newTaskView(snap *api.Snapshot) *taskView {
	return &taskView{snap: snap, ingress: ingressNetwork(snap), networks: make(map[api.NetworkID]swarm.Network), specs: make(map[specKey]swarm.TaskSpec)}
}

// stateMessages has Swarm's messages that are not the name of their state.
var stateMessages = map[swarm.TaskState]string{
	swarm.TaskStatePending: "pending task scheduling", swarm.TaskStateAssigned: "scheduler assigned task to node",
	swarm.TaskStateComplete: "finished", swarm.TaskStateFailed: "started", swarm.TaskStateRejected: "preparing",
}

func (v *taskView) task(t *api.Task) (_ *swarm.Task, err error) {
	svc := v.snap.Services[t.ServiceID]
	out := dockerview.Task(&api.TaskEntry{Task: *t}, "")
	out.Labels, out.Slot, out.DesiredState = map[string]string{}, slot(svc, t), desiredState(svc, t)
	if t.Status.At.IsZero() {
		out.UpdatedAt, out.Status.Timestamp = t.CreatedAt, t.CreatedAt
	}
	if t.IsUp() && !t.IsReady() {
		out.Status.State, out.Status.Message = swarm.TaskStateStarting, string(swarm.TaskStateStarting) // proxies send requests to running tasks
	}
	if svc == nil && !t.IsLive() {
		out.Status.State = swarm.TaskStateRemove // see taskMatches
	}
	out.Status.Message = cmp.Or(stateMessages[out.Status.State], out.Status.Message)
	if svc != nil && svc.Spec.Mode.Job() {
		out.JobIteration = &swarm.Version{Index: uint64(t.SpecVersion)}
	}
	if svc != nil && t.IsRunning() {
		out.Status.PortStatus.Ports = hostPorts(svc, t)
	}
	if out.Spec, err = v.spec(t); err != nil {
		return nil, err
	}
	out.NetworksAttachments, err = v.attachments(t)
	return out, err
}

func (v *taskView) spec(t *api.Task) (spec swarm.TaskSpec, err error) {
	key := specKey{t.ServiceID, t.SpecVersion}
	spec, known := v.specs[key]
	if !known {
		spec, err = shownTaskSpec(v.snap, t)
		v.specs[key] = spec
	}
	return spec, err
}

// hostPorts returns the ports that a task's node publishes for this task alone.
func hostPorts(svc *api.Service, t *api.Task) []swarm.PortConfig {
	var own []api.Port
	for _, p := range svc.Ports {
		if p.Target = svc.Target(t, p); p.Host && p.Target != 0 {
			own = append(own, p)
		}
	}
	return dockerview.Ports(own)
}

// attachments returns a task's networks. An ended task has no address there, because its successor may have it.
func (v *taskView) attachments(t *api.Task) (list []swarm.NetworkAttachment, _ error) {
	var addresses []netip.Prefix
	if t.HasAddress() {
		addresses = []netip.Prefix{inPool(v.snap, t.Endpoint.Addr)}
	}
	for _, n := range networksOf(v.snap, t, func(*api.Snapshot) *api.Network { return v.ingress }) {
		if _, known := v.networks[n.ID]; !known {
			shown, err := shownNetwork(v.snap, n)
			if err != nil {
				return nil, err
			}
			v.networks[n.ID] = attachedNetwork(&shown.Network, n.Meta.Modified)
		}
		list = append(list, swarm.NetworkAttachment{Network: v.networks[n.ID], Addresses: addresses})
	}
	return list, nil
}

// attachedNetwork returns a network in the form that it has inside a task.
func attachedNetwork(n *network.Network, version api.Index) swarm.Network {
	driver, ipam := swarm.Driver{Name: n.Driver, Options: n.Options}, swarm.Driver{Name: n.IPAM.Driver}
	return swarm.Network{
		ID: n.ID, Meta: swarm.Meta{Version: swarm.Version{Index: uint64(version)}, CreatedAt: n.Created, UpdatedAt: n.Created},
		Spec: swarm.NetworkSpec{
			Annotations: swarm.Annotations{Name: n.Name, Labels: n.Labels}, DriverConfiguration: &driver,
			IPv6Enabled: n.EnableIPv6, Internal: n.Internal, Attachable: n.Attachable, Ingress: n.Ingress, Scope: n.Scope,
		},
		DriverState: driver, IPAMOptions: &swarm.IPAMOptions{Driver: ipam, Configs: []swarm.IPAMConfig{{Subnet: n.IPAM.Config[0].Subnet}}},
	}
}
