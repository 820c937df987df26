package dockerapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/rpc"
)

// containers returns the engine's list as Swarm would have it.
func (s *Server) containers(r *http.Request, query url.Values) ([]object, error) {
	all, err := get[[]object](s.engine, r, "/containers/json", query)
	if err != nil {
		return nil, err
	}
	view, shown := s.view(r.Context()), []object{}
	for _, c := range all {
		t, hidden := s.cfg.Engine.TaskOf(field[map[string]string](c, "Labels"))
		if t != nil {
			taskIn(view, t).completeSummary(c)
			s.hideTaskFiles(c, "Mounts")
		}
		if !hidden {
			shown = append(shown, c)
		}
	}
	return shown, nil
}

// listContainers applies the limit itself, and the filters whose values the engine does not know.
func (s *Server) listContainers(w http.ResponseWriter, r *http.Request) error {
	filters, err := dialect.FiltersOf(r)
	if err != nil {
		return err
	}
	matches, err := containerFilter(filters)
	if err != nil {
		return err
	}
	query := withoutFilters(r, filters, "label", "network", "is-task", "expose", "publish", "health")
	limit, _ := strconv.Atoi(query.Get("limit")) // the engine refuses other text
	if limit > 0 {
		query.Del("limit")
		query.Set("all", "1") // as with a limit
	}
	list, err := s.containers(r, query)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(c object) bool { return !matches(c) })
	if limit > 0 {
		list = list[:min(limit, len(list))]
	}
	return dialect.Reply(w, http.StatusOK, list)
}

// containerFilter returns the test for the filters that the engine cannot apply.
func containerFilter(filters dialect.Filters) (func(c object) bool, error) {
	ranges := map[string]network.PortRange{}
	for _, value := range slices.Concat(filters["expose"], filters["publish"]) {
		var err error
		if ranges[value], err = network.ParsePortRange(value); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "invalid filter: %v", err)
		}
	}
	isTask := map[string]bool{"true": true, "1": true, "false": false, "0": false}
	for _, value := range filters["is-task"] {
		if _, valid := isTask[value]; !valid {
			return nil, api.Errorf(api.CodeInvalid, "invalid filter 'is-task=%s'", value)
		}
	}
	for _, value := range filters["health"] {
		if err := container.ValidateHealthStatus(container.HealthStatus(value)); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "invalid filter 'health=%s': %v", value, err)
		}
	}
	return func(c object) bool {
		labels := field[map[string]string](c, "Labels")
		_, marked := labels[taskLabel]
		hasPort := func(key string, number func(portSummary) uint16) bool {
			return filters.Any(key, func(value string) bool {
				return slices.ContainsFunc(field[[]portSummary](c, "Ports"), func(p portSummary) bool {
					r := ranges[value]
					return p.Type == string(r.Proto()) && r.Start() <= number(p) && number(p) <= r.End()
				})
			})
		}
		return filters.Labels("label", labels) && filters.Is("health", string(listedHealth(c))) &&
			filters.Any("is-task", func(value string) bool { return isTask[value] == marked }) &&
			filters.Any("network", func(ref string) bool { return onNetwork(c, ref) }) &&
			hasPort("expose", func(p portSummary) uint16 { return p.PrivatePort }) &&
			hasPort("publish", func(p portSummary) uint16 { return p.PublicPort })
	}, nil
}

// onNetwork reports whether a container is on the network with this name or ID prefix.
func onNetwork(c object, ref string) bool {
	for name, endpoint := range field[map[string]struct{ NetworkID string }](c, "NetworkSettings", "Networks") {
		if name == ref || strings.HasPrefix(endpoint.NetworkID, ref) {
			return true
		}
	}
	return false
}

func (s *Server) inspectContainer(w http.ResponseWriter, r *http.Request) error {
	c, err := get[object](s.engine, r, r.URL.Path, r.URL.Query())
	if err != nil {
		return err
	}
	labelled, hidden := s.cfg.Engine.TaskOf(field[map[string]string](c, "Config", "Labels"))
	if hidden {
		return api.Errorf(api.CodeNotFound, "No such container: %s", r.PathValue("ref"))
	}
	if labelled != nil {
		t := taskIn(s.view(r.Context()), labelled)
		_, hostname := s.cfg.Engine.NamesOf(t.connected())
		t.completeDetails(c, hostname)
		hideSecretVariables(c)
		s.hideTaskFiles(c, "Mounts")
		s.hideTaskFiles(c, "HostConfig", "Mounts")
	}
	return dialect.Reply(w, http.StatusOK, c)
}

// startContainer answers start and restart. A task's container runs only once, so the leader replaces the task.
func (s *Server) startContainer(w http.ResponseWriter, r *http.Request) error {
	ref := r.PathValue("ref")
	c, err := get[object](s.engine, r, "/containers/"+ref+"/json", nil)
	ended := api.CodeOf(err) == api.CodeNotFound || field[container.ContainerState](c, "State", "Status") == container.StateExited
	t := s.taskOf(r.Context(), cmp.Or(field[string](c, "Id"), ref))
	if t == nil || t.Spec.Attended != nil || !ended && path.Base(r.URL.Path) == "start" {
		return s.handOnRoute(w, r)
	}
	if _, err = s.swarm(r.Context()); err == nil { // the leader replaces the task, and does not wait for the next one
		_, err = rpc.Do(r.Context(), s.cfg.Local, api.CallRestart, &api.RestartRequest{Names: []string{string(t.ID)}})
	}
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
		return nil
	case !ended && taskIn(s.view(r.Context()), t).service().Spec.Restart.Condition == api.RestartAny:
		return s.handOnRoute(w, r) // the exit ends the task, and the policy replaces it
	}
	return api.Errorf(api.CodeConflict, "the container of task %s cannot start again. For a new task, run `docker service update --force %[2]s` "+
		"on a manager. To stop a service for a backup, use `docker service scale %[2]s=0`, and scale it back afterwards (%[3]v)", t.Name(), t.ServiceName, err)
}

// taskOf returns the local task whose container has this name, ID or short ID. The container may be gone.
func (s *Server) taskOf(ctx context.Context, ref string) *api.Task {
	const shortID = 12
	for _, t := range s.view(ctx).Tasks {
		if name, _ := s.cfg.Engine.NamesOf(t); t.NodeID == s.cfg.Node && (name == ref || len(ref) >= shortID && strings.HasPrefix(t.Status.ContainerID, ref)) {
			return t
		}
	}
	return nil
}

// hideTaskFiles removes orch's own mounts from a list of a container. Swarm does not list such files either.
func (s *Server) hideTaskFiles(c object, path ...string) {
	if mounts := field[[]object](c, path...); mounts != nil {
		setField(c, slices.DeleteFunc(mounts, func(m object) bool { return s.cfg.Engine.IsTaskFile(field[string](m, "Source")) }), path...)
	}
}

// hideSecretVariables hides the values of a container's variables that are secrets, also in the output of its
// healthchecks. Proxies and dashboards inspect every container.
func hideSecretVariables(c object) {
	names := strings.Fields(field[string](c, "Config", "Labels", api.LabelSecretVariables))
	if len(names) == 0 {
		return
	}
	env := field[[]string](c, "Config", "Env")
	var values []string
	for i, variable := range env {
		if name, value, _ := strings.Cut(variable, "="); slices.Contains(names, name) {
			env[i], values = name+"="+api.Hidden, append(values, value)
		}
	}
	setField(c, env, "Config", "Env")
	secrets, checks := api.NewSecretValues(values), field[[]object](c, "State", "Health", "Log")
	for _, check := range checks {
		setField(check, secrets.HideIn(field[string](check, "Output")), "Output")
	}
	if len(checks) > 0 {
		setField(c, checks, "State", "Health", "Log")
	}
}

// resolveHostname replaces a task's host name in a route with the name of its container. Programs inspect their own
// container that way, because Docker's host names are prefixes of container IDs.
func (s *Server) resolveHostname(ctx context.Context, route string) string {
	parts := strings.SplitN(route, "/", 4)
	if len(parts) < 3 || parts[1] != "containers" {
		return route
	}
	parts[2] = s.containerOf(ctx, parts[2])
	return strings.Join(parts, "/")
}

// containerOf returns the container of the local task that has ref as its default host name, or else ref.
func (s *Server) containerOf(ctx context.Context, ref string) string {
	for id, t := range s.view(ctx).Tasks {
		if t.NodeID == s.cfg.Node && id.Hostname() == ref {
			name, _ := s.cfg.Engine.NamesOf(t)
			return name
		}
	}
	return ref
}
