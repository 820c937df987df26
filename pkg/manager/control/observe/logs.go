package observe

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/accesslog"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/logfilter"
	"github.com/orch-dev/orch/pkg/rpc/logbatch"
)

// logFilter does the work of nodes that do not filter.
var logFilter = logfilter.Filter{Requests: accesslog.Matcher}

// logSubject selects tasks whose output is read. The second result reports whether later tasks may
// follow.
type logSubject func(snap *api.Snapshot) (wants func(*api.Task) bool, more bool)

// ServiceLogs streams the output of a service's tasks, or of one task, including tasks that have
// ended.
func (s *Server) ServiceLogs(ctx context.Context, req *api.ServiceLogsRequest, send func(*api.LogChunk) error) error {
	return logbatch.Send(req.Options, send, func(add func(*api.LogChunk) error) error { return s.serviceLogs(ctx, req, add) })
}

func (s *Server) serviceLogs(ctx context.Context, req *api.ServiceLogsRequest, send func(*api.LogChunk) error) error {
	options, err := checkedOptions(req.Options)
	if err != nil {
		return err
	}
	if req.Access {
		return s.accessLogs(ctx, req.Service, options, send)
	}
	svc, task, err := find.Either(s.Replica.Snapshot(), req.Service)
	switch {
	case err != nil:
		return api.WithStackLogs(err)
	case svc != nil && req.Listed:
		return s.logs(ctx, tasksOfService(svc.ID), &keptLogs{}, options, send)
	case svc != nil:
		kept := s.keptOf(ctx, svc.Stack, svc.Spec.Name, options)
		// If the state lists every task, an unreachable node matters only when one of them ran there. Reading that
		// task reports the node, so the general "output may be missing" notices are not needed.
		if knowsAllTasks(s.Replica.Snapshot(), svc) {
			kept.unknown, kept.absent = nil, nil
		}
		return s.logs(ctx, tasksOfService(svc.ID), kept, options, send)
	case strings.HasPrefix(string(task.ID), req.Service):
		return s.logs(ctx, oneTask(task.ID), &keptLogs{}, options, send)
	}
	kept := s.keptOf(ctx, task.Stack, task.ServiceName, options)
	kept.tasks = slices.DeleteFunc(kept.tasks, func(t *api.Task) bool { return t.SlotKey() != task.SlotKey() })
	return s.logs(ctx, tasksOfSlot(task), kept, options, send)
}

// checkedOptions refuses a bad pattern. It returns the options with Tail and Since of the caller's first request.
func checkedOptions(options api.LogOptions) (api.LogOptions, error) {
	if r := options.Resume; r != nil {
		options.Tail, options.Since = r.Tail, r.Since
	}
	_, err := logfilter.Compile(options.Grep)
	return options, err
}

// keptOf returns the kept logs of a service that a query needs.
func (s *Server) keptOf(ctx context.Context, stack, service string, options api.LogOptions) *keptLogs {
	if wantsOnlyTheEnd(options) {
		return &keptLogs{}
	}
	return s.askKept(ctx, stack, []string{service}, options)
}

// accessLogs streams the requests to a service that the front doors of all nodes have logged.
func (s *Server) accessLogs(ctx context.Context, ref string, options api.LogOptions, send func(*api.LogChunk) error) error {
	snap := s.Replica.Snapshot()
	svc, err := find.ServiceNamed(snap, ref)
	if err == nil && svc == nil {
		svc, err = find.Service(snap, ref)
	}
	if err != nil {
		return err
	}
	door := snap.ServiceByName(api.DoorServiceName)
	if door == nil || len(svc.Spec.HTTP) == 0 {
		return api.Errorf(api.CodeConflict, "service %s has no host name, so the front door has no log of it: `orch http ls` lists those that have one", svc.Spec.Name)
	}
	options.Access = svc.Spec.Name
	return s.logs(ctx, tasksOfService(door.ID), s.keptOf(ctx, door.Stack, door.Spec.Name, options), options, func(chunk *api.LogChunk) error {
		if hasLostItsName(s.Replica.Snapshot(), svc) {
			return api.Errorf(api.CodeNotFound, "service %s was removed, and another stack has its name now", svc.Spec.Name)
		}
		return send(chunk)
	})
}

// hasLostItsName reports whether a service of another stack has the name. The access log knows only names.
func hasLostItsName(snap *api.Snapshot, svc *api.Service) bool {
	if snap.Services[svc.ID] != nil {
		return false
	}
	next := snap.ServiceByName(svc.Spec.Name)
	return next != nil && next.Stack != svc.Stack
}

func tasksOfService(id api.ServiceID) logSubject {
	return func(snap *api.Snapshot) (func(*api.Task) bool, bool) {
		return func(t *api.Task) bool { return t.ServiceID == id }, snap.Services[id] != nil
	}
}

// tasksOfSlot selects the tasks that have the slot of task.
func tasksOfSlot(task *api.Task) logSubject {
	return func(snap *api.Snapshot) (func(*api.Task) bool, bool) {
		return func(t *api.Task) bool { return t.ServiceID == task.ServiceID && t.SlotKey() == task.SlotKey() }, snap.Services[task.ServiceID] != nil
	}
}

func oneTask(id api.TaskID) logSubject {
	return func(*api.Snapshot) (func(*api.Task) bool, bool) {
		return func(t *api.Task) bool { return t.ID == id }, false
	}
}

// StackLogs streams the output of a stack's tasks, as ServiceLogs does for one service. It includes removed
// services, and with Follow those that are deployed later.
func (s *Server) StackLogs(ctx context.Context, req *api.StackLogsRequest, send func(*api.LogChunk) error) error {
	return logbatch.Send(req.Options, send, func(add func(*api.LogChunk) error) error { return s.stackLogs(ctx, req, add) })
}

func (s *Server) stackLogs(ctx context.Context, req *api.StackLogsRequest, send func(*api.LogChunk) error) error {
	if len(req.Services) > api.MaxNames {
		return api.Errorf(api.CodeInvalid, "%d names are too many: give at most %d", len(req.Services), api.MaxNames)
	}
	options, err := checkedOptions(req.Options)
	if err != nil {
		return err
	}
	if req.Stack == "" {
		return find.NoStack(req.Stack)
	}
	var names []string // full names
	for _, name := range req.Services {
		if !strings.HasPrefix(name, req.Stack+"_") {
			name = req.Stack + "_" + name
		}
		names = append(names, name)
	}
	wanted := func(svc *api.Service) bool {
		return svc != nil && svc.Stack == req.Stack && (len(names) == 0 || slices.Contains(names, svc.Spec.Name))
	}
	snap, kept := s.Replica.Snapshot(), &keptLogs{}
	if !wantsOnlyTheEnd(options) || unknownName(snap, kept, req.Stack, names) != nil {
		kept = s.askKept(ctx, req.Stack, names, options)
	}
	if err := unknownName(snap, kept, req.Stack, names); err != nil {
		return cmp.Or(kept.announce(send), err)
	}
	return s.logs(ctx, func(snap *api.Snapshot) (func(*api.Task) bool, bool) {
		for _, svc := range snap.Services {
			if wanted(svc) {
				return func(t *api.Task) bool { return wanted(snap.Services[t.ServiceID]) }, true
			}
		}
		return func(*api.Task) bool { return false }, false
	}, kept, options, send)
}

// unknownName returns an error if neither the state nor a node knows the stack, or one of its named services.
func unknownName(snap *api.Snapshot, kept *keptLogs, stack string, services []string) error {
	if !find.HasServices(snap, stack) && !kept.knows("") {
		return find.NoStack(stack)
	}
	for _, name := range services {
		if svc := snap.ServiceByName(name); (svc == nil || svc.Stack != stack) && !kept.knows(name) {
			return api.Errorf(api.CodeNotFound, "no service is called %q (see `orch stack services %s`)", name, shell.Word(stack))
		}
	}
	return nil
}
