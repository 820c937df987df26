package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// silence is the time without a report after which a node is not well, even if its lease is valid.
const silence = 10 * time.Second

// trouble says why a node is not well, as the end of a sentence. It returns "" for a node that is well.
func trouble(n *api.NodeEntry) string {
	switch {
	case n.State != api.NodeReady:
		return "is down"
	case n.SeenAgo > silence:
		return "does not report to the leader"
	case n.Info.EngineVersion == "":
		return "does not reach its Docker Engine"
	case n.Role == api.RoleManager && !n.Voter:
		return "has no vote"
	}
	return ""
}

// steadyServices returns the services that should be unaffected by an upgrade. It leaves out jobs, and services that
// fail or change for reasons of their own.
func steadyServices(services []api.ServiceEntry) map[api.ServiceID]bool {
	steady := map[api.ServiceID]bool{}
	cluster := &overview.Cluster{Services: services}
	for i := range services {
		s := &services[i]
		steady[s.ID] = !s.Status.Mode.Job() && s.Status.Job == "" && overview.Judge(s, cluster).Standing == overview.Well
	}
	return steady
}

// steadyTasks returns the running tasks of steady services.
func steadyTasks(tasks []api.TaskEntry, steady map[api.ServiceID]bool) []api.TaskEntry {
	return slices.DeleteFunc(slices.Clone(tasks), func(t api.TaskEntry) bool {
		return !steady[t.ServiceID] || !t.IsUp()
	})
}

// lostTasks describes the tasks that have failed or got another container. A task that the leader has stopped, as for
// a deploy, is not lost.
func lostTasks(before, after []api.TaskEntry) string {
	var lost []string
	for _, was := range before {
		at := slices.IndexFunc(after, func(t api.TaskEntry) bool { return t.ID == was.ID })
		if at < 0 {
			continue
		}
		switch now := after[at].Status; {
		case now.State == api.TaskFailed, now.State == api.TaskRejected, now.State == api.TaskOrphaned:
			lost = append(lost, fmt.Sprintf("task %s is %s", was.Name(), now.State))
		case now.State == api.TaskRunning && now.ContainerID != was.Status.ContainerID:
			lost = append(lost, fmt.Sprintf("task %s was restarted", was.Name()))
		}
	}
	return strings.Join(lost, ", ")
}

// outdated returns the names of the steady services that have a slot without an up-to-date task. An old task may
// stay for long to finish its connections, so it does not count.
func outdated(services []api.ServiceEntry, steady map[api.ServiceID]bool) (names []string) {
	for _, s := range services {
		if steady[s.ID] && s.Status.UpToDate+s.Status.Completed < s.Status.Desired {
			names = append(names, s.Spec.Name)
		}
	}
	return names
}
