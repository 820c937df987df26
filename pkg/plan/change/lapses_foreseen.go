package change

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// This file finds the lapses that depend on where tasks will run. Only a rehearsal can tell.

// findForeseenLapses rehearses the plan, if one of these lapses is possible at all.
func (p *Plan) findForeseenLapses() {
	spreading := slices.DeleteFunc(p.ChangedIn(replicas, placement, mounts, mode), func(svc *api.Service) bool { return !maySplit(svc) })
	shrinking := slices.DeleteFunc(p.ChangedIn(replicas), func(svc *api.Service) bool { return !p.shrinks(svc) })
	databases := p.movableDatabases()
	if len(spreading)+len(shrinking)+len(databases) == 0 {
		return
	}
	f := p.foresee(p.rehearsed())
	uses := f.volumes()
	f.findSplits(spreading, uses)
	for _, svc := range databases {
		f.findLeftDatabase(svc, uses)
	}
	for _, svc := range shrinking {
		f.findLostSurvivors(svc)
	}
}

func mounts(old, next *api.ServiceSpec) bool {
	return !reflect.DeepEqual(old.Task.Mounts, next.Task.Mounts)
}
func mode(old, next *api.ServiceSpec) bool { return old.Mode != next.Mode }

// maySplit reports whether the tasks of a service expect the same files in a volume. Those of a global service do not.
func maySplit(svc *api.Service) bool {
	isNamed := func(m api.Mount) bool { return m.NamedVolume() }
	return !svc.Spec.Mode.Global() && svc.Spec.Task.Attended == nil && slices.ContainsFunc(svc.Spec.Task.Mounts, isNamed)
}

// findSplits finds the volumes that a task of these services gets empty, while another node has the same volume.
func (f *forecast) findSplits(services []*api.Service, uses []api.VolumeUse) {
	if len(services) == 0 {
		return
	}
	records, holders := volume.Read(f.plan.after), f.holders()
	for _, use := range uses {
		at := slices.IndexFunc(services, func(svc *api.Service) bool { return svc.Spec.Name == use.Service })
		nodes := holders[use.Volume]
		if at < 0 || use.Fate != api.VolumeEmpty || len(nodes) < 2 || records.IsCache(use.Volume) {
			continue
		}
		delete(holders, use.Volume) // several tasks may get empty copies
		cause := fmt.Sprintf("a task of %s gets an empty copy of it on %s", use.Service, use.Node)
		f.plan.Lapse(Lapse{
			Loss: LossSplit, Kind: api.KindVolume, Name: use.Volume, Stack: services[at].Stack, State: "split", Cause: cause,
			Why: fmt.Sprintf("volume %s is split: %s. Each node (%s) then has its own files", use.Volume, cause, some(nodes)),
			Do:  waysToShare(services[at]),
		})
	}
}

// holders returns the sorted hostnames of the nodes on which replicas have each named volume in the end. A node that is
// down keeps its copies.
func (f *forecast) holders() map[string][]string {
	nodes := make(map[string][]string)
	for c := range f.copiesIn(f.snap, func(t *api.Task) bool { return t.IsLive() && t.Slot != 0 }) {
		if c.service == "" {
			nodes[c.volume] = append(nodes[c.volume], f.hostname(c.node))
		}
	}
	for _, c := range f.before.Cluster.Volumes {
		if !c.Abandoned && c.Slot != 0 && f.before.Nodes[c.Node] != nil {
			nodes[c.Volume] = append(nodes[c.Volume], f.hostname(c.Node))
		}
	}
	for name, list := range nodes {
		slices.Sort(list)
		nodes[name] = slices.Compact(list)
	}
	return nodes
}

// waysToShare says how the replicas of a service avoid a split volume.
func waysToShare(svc *api.Service) string {
	const perReplica = "For one volume per replica, put {{.Task.Slot}} in its name"
	if database.IsServer(&svc.Spec) {
		return "Replicas of a database do not share their data: keep one replica. " + perReplica
	}
	return "For the same files everywhere, keep the tasks on one node (deploy.placement.constraints), or put the volume on a file server (driver_opts with type: nfs). " +
		perReplica + "; if its files may be lost, give it x-orch: {cache: true}"
}

// movableDatabases returns the database servers with data in an anonymous volume that the plan may send to another node.
// A node that leaves the cluster has its own rules for data.
func (p *Plan) movableDatabases() (databases []*api.Service) {
	services, displaces := p.services(), slices.ContainsFunc(p.edits, displacesTasks)
	if displaces {
		services = api.Sorted(p.after.Services)
	}
	hasAnonymousData := func(t *api.Task) bool { return t.IsLive() && t.Status.AnonymousData() != "" }
	for _, svc := range services {
		if svc.Spec.Mode.Global() || !hasNoDataMount(&svc.Spec) {
			continue
		}
		if (displaces || p.mayReplaceTasks(svc)) && slices.ContainsFunc(p.storedTasks()[svc.ID], hasAnonymousData) {
			databases = append(databases, svc)
		}
	}
	return databases
}

// hasNoDataMount reports whether a service runs a database that has neither a named volume nor a path for its files.
func hasNoDataMount(spec *api.ServiceSpec) bool {
	server := database.RecognizeService(spec)
	return server.Starts() && !server.IsMounted()
}

// mayReplaceTasks reports whether the plan updates or restarts a service.
func (p *Plan) mayReplaceTasks(svc *api.Service) bool {
	old := p.in.Snapshot.Services[svc.ID]
	restarts := func(o Outcome) bool { return o.Service.ID == svc.ID && o.Action == api.ActionRestarted }
	return old != nil && (!reflect.DeepEqual(old.Spec, svc.Spec) || slices.ContainsFunc(p.Outcomes, restarts))
}

// displacesTasks reports whether an edit drains a node, or changes the labels that constraints name.
func displacesTasks(edit Edit) bool {
	update, isUpdate := edit.(UpdateNode)
	return isUpdate && (update.Availability == api.AvailabilityDrain || len(update.AddLabels)+len(update.RemoveLabels) > 0)
}

// findLeftDatabase finds a database that starts on another node than its anonymous volume.
func (f *forecast) findLeftDatabase(svc *api.Service, uses []api.VolumeUse) {
	for _, use := range uses {
		if use.Service != svc.Spec.Name || !use.Anonymous || use.Fate != api.VolumeLeft {
			continue
		}
		isElsewhere := func(e event) bool {
			return e.verb == api.StepStart && e.task.ServiceID == svc.ID && f.hostname(e.task.NodeID) != use.Node
		}
		if !slices.ContainsFunc(f.events, isElsewhere) {
			continue
		}
		cause := fmt.Sprintf("it moves away from its anonymous volume %s on %s", use.Volume, use.Node)
		f.plan.Lapse(Lapse{
			Loss: LossEmpty, Kind: api.KindService, Name: svc.Spec.Name, Stack: svc.Stack, State: "starts empty", Cause: cause,
			Why: fmt.Sprintf("the database %s starts empty: %s", svc.Spec.Name, cause),
			Do:  "The service has no named volume for its files. Give it one first, and that deploy copies them: see " + manual.MisplacedFiles.String(),
		})
	}
}

// shrinks reports whether a service gets fewer replicas, but keeps some.
func (p *Plan) shrinks(svc *api.Service) bool {
	old := p.in.Snapshot.Services[svc.ID]
	return old != nil && svc.Spec.Replicas > 0 && svc.Spec.Replicas < old.Spec.Replicas
}

// findLostSurvivors finds a scale-down that stops all replicas that serve, and keeps only some that wait or fail.
// A rehearsal assumes that each task works, so failures are known only from the state.
func (f *forecast) findLostSurvivors(svc *api.Service) {
	kept := slices.DeleteFunc(slices.Clone(f.plan.storedTasks()[svc.ID]), func(t *api.Task) bool { return t.Slot > svc.Spec.Replicas })
	outages := f.outages()
	at := slices.IndexFunc(outages, func(o api.Outage) bool { return o.Service == svc.Spec.Name })
	if at < 0 || slices.ContainsFunc(kept, (*api.Task).Serves) {
		return
	}
	isUpdated := !f.before.Services[svc.ID].Spec.SameTasks(&svc.Spec) // that may be the fix
	if !outages[at].Lasting && (isUpdated || !allFail(kept, svc.Spec.Replicas)) {
		return
	}
	const cause = "scaling down stops the replicas that serve, and keeps the lowest numbers, which cannot run"
	f.plan.Lapse(Lapse{
		Loss: LossOutage, Kind: api.KindService, Name: svc.Spec.Name, Stack: svc.Stack, State: "down", Cause: cause,
		Why: fmt.Sprintf("service %s will be down: %s", svc.Spec.Name, cause),
		Do:  fmt.Sprintf("Keep the replicas until %[1]s.1 runs again: `orch why %[1]s.1` says what it lacks", svc.Spec.Name),
	})
}

// allFail reports whether the last task that has ended in each of the slots has failed.
func allFail(tasks []*api.Task, slots int) bool {
	slices.SortFunc(tasks, (*api.Task).CompareAge)
	failed := make(map[int]bool)
	for _, t := range tasks {
		if state := t.Status.State; state.Terminal() {
			failed[t.Slot] = state == api.TaskFailed || state == api.TaskRejected
		}
	}
	maps.DeleteFunc(failed, func(_ int, hasFailed bool) bool { return !hasFailed })
	return len(failed) == slots
}
