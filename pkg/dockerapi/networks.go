package dockerapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"slices"

	"github.com/moby/moby/api/types/network"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/dockerapi/swarmapi"
)

// The engine's networks of scope swarm belong to a Swarm that runs beside orch. They are hidden, like its services.
func ofOtherSwarm(n object) bool { return field[string](n, "Scope") == dockerview.NetworkScope }

func (s *Server) listNetworks(w http.ResponseWriter, r *http.Request) error {
	filters, err := dialect.FiltersOf(r)
	if err != nil {
		return err
	}
	local, err := get[[]object](s.engine, r, "/networks", r.URL.Query()) // refuses unknown filters
	if err != nil {
		return err
	}
	cluster, err := s.clusterNetworks(r, filters)
	if err != nil {
		return err
	}
	list := []json.RawMessage{}
	for _, n := range slices.DeleteFunc(local, ofOtherSwarm) {
		list = append(list, encode(n))
	}
	for _, n := range cluster {
		list = append(list, encode(n))
	}
	return dialect.Reply(w, http.StatusOK, list)
}

// state returns a manager's state, or a worker's view.
func (s *Server) state(ctx context.Context) (*api.Snapshot, error) {
	if manager, err := s.swarm(ctx); err == nil {
		return manager.State()
	}
	return s.view(ctx), nil
}

// clusterNetworks returns the cluster's networks that match.
func (s *Server) clusterNetworks(r *http.Request, filters dialect.Filters) ([]network.Summary, error) {
	snap, err := s.state(r.Context())
	if err != nil {
		return nil, err
	}
	return swarmapi.Networks(snap, filters)
}

// clusterNetwork returns the cluster's network with this name, ID or ID prefix.
func (s *Server) clusterNetwork(r *http.Request, ref string) (*network.Inspect, error) {
	snap, err := s.state(r.Context())
	if err != nil {
		return nil, err
	}
	return swarmapi.Network(snap, ref)
}

// findNetwork returns the network of a request: the cluster's, or else the engine's. The engine's also precedes a
// network of the cluster whose ID only begins with the name.
func (s *Server) findNetwork(r *http.Request) (cluster *network.Inspect, local object, err error) {
	ref, scope := r.PathValue("ref"), r.URL.Query().Get("scope")
	missing := api.Errorf(api.CodeNotFound, "network %s not found", ref)
	clusterErr := missing
	if scope == "" || scope == dockerview.NetworkScope {
		if cluster, clusterErr = s.clusterNetwork(r, ref); clusterErr == nil && (cluster.Name == ref || cluster.ID == ref) {
			return cluster, nil, nil
		}
	}
	local, err = get[object](s.engine, r, "/networks/"+ref, r.URL.Query())
	switch {
	case err == nil && !ofOtherSwarm(local):
		return nil, local, nil
	case err != nil && api.CodeOf(err) != api.CodeNotFound:
		return nil, nil, err
	case api.CodeOf(clusterErr) == api.CodeNotFound:
		return nil, nil, missing
	}
	return cluster, nil, clusterErr
}

// inspectPredefined answers for the networks of the engine that a service may name. Clients put the ID into the
// service's spec, so it is the name: the engines of the nodes have different IDs.
func (s *Server) inspectPredefined(w http.ResponseWriter, r *http.Request) error {
	n, err := get[object](s.engine, r, r.URL.Path, nil)
	if err != nil {
		return err
	}
	setField(n, r.PathValue("ref"), "Id")
	setField(n, dockerview.NetworkScope, "Scope")
	return dialect.Reply(w, http.StatusOK, n)
}

// engineTarget matches an ID of the engine among the networks of a service.
var engineTarget = regexp.MustCompile(`"Target":\s*"([0-9a-f]{64})"`)

// namePredefined replaces this engine's IDs of the networks host and bridge in a service's spec by their names.
// Ansible takes the IDs from the list of networks.
func (s *Server) namePredefined(r *http.Request) {
	body, _ := io.ReadAll(io.LimitReader(r.Body, dialect.MaxBody)) // the next reader gets the error
	body = engineTarget.ReplaceAllFunc(body, func(target []byte) []byte {
		id := engineTarget.FindSubmatch(target)[1]
		n, _ := get[object](s.engine, r, "/networks/"+string(id), nil) // without an answer, the network is not found
		if name := field[string](n, "Name"); name == network.NetworkHost || name == network.NetworkBridge {
			return bytes.Replace(target, id, []byte(name), 1)
		}
		return target
	})
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
}

func (s *Server) inspectNetwork(w http.ResponseWriter, r *http.Request) error {
	if ref := r.PathValue("ref"); r.URL.Query().Get("scope") == dockerview.NetworkScope && (ref == network.NetworkHost || ref == network.NetworkBridge) {
		return s.inspectPredefined(w, r)
	}
	cluster, local, err := s.findNetwork(r)
	if err != nil {
		return err
	} else if local != nil {
		return dialect.Reply(w, http.StatusOK, local)
	}
	view, shown := s.view(r.Context()), *cluster
	shown.Containers = map[string]network.EndpointResource{}
	for _, t := range view.Tasks {
		runs := t.NodeID == s.cfg.Node && t.Status.ContainerID != "" && t.IsLive()
		if runs && (task{t, view}).networks(true)[shown.Name] != nil {
			name, _ := s.cfg.Engine.NamesOf(t)
			shown.Containers[t.Status.ContainerID] = network.EndpointResource{Name: name, EndpointID: string(t.ID), IPv4Address: task{t, view}.address()}
		}
	}
	return dialect.Reply(w, http.StatusOK, shown)
}

func (s *Server) createNetwork(w http.ResponseWriter, r *http.Request) error {
	var kind struct{ Name, Driver, Scope string }
	body, err := dialect.Decode(w, r, &kind)
	if err != nil {
		return err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	if kind.Driver != dockerview.NetworkDriver && kind.Scope != dockerview.NetworkScope {
		if n, err := s.clusterNetwork(r, kind.Name); err == nil && n.Name == kind.Name {
			return errNameTaken(kind.Name)
		}
		return s.handOnRoute(w, r)
	}
	manager, err := s.swarm(r.Context())
	if err != nil {
		return err
	}
	var req network.CreateRequest
	if _, err := dialect.Decode(w, r, &req); err != nil {
		return err
	}
	if s.engineHas(r, req.Name) {
		return errNameTaken(req.Name)
	}
	created, err := manager.CreateNetwork(r.Context(), &req)
	if err != nil {
		return err
	}
	return dialect.Reply(w, http.StatusCreated, created)
}

func errNameTaken(name string) error {
	return api.Errorf(api.CodeConflict, "network with name %s already exists", name)
}

// engineHas reports whether the engine has a network of its own with this name.
func (s *Server) engineHas(r *http.Request, name string) bool {
	n, err := get[object](s.engine, r, "/networks/"+name, nil)
	return err == nil && !ofOtherSwarm(n) && field[string](n, "Name") == name
}

func (s *Server) removeNetwork(w http.ResponseWriter, r *http.Request) error {
	cluster, local, err := s.findNetwork(r)
	if err != nil {
		return err
	} else if local != nil {
		return s.handOnRoute(w, r)
	}
	manager, err := s.swarm(r.Context())
	if err == nil {
		err = manager.RemoveNetwork(r.Context(), cluster.ID)
	}
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// refuseConnection hands on connect and disconnect only for the engine's networks.
func (s *Server) refuseConnection(w http.ResponseWriter, r *http.Request) error {
	cluster, local, err := s.findNetwork(r)
	if err != nil {
		return err
	} else if local != nil {
		return s.handOnRoute(w, r)
	}
	return onlyTasks(cluster.Name)
}

// checkNewContainer refuses a container on a network of the cluster, which the engine would call missing. It leaves
// the request's body as it was.
func (s *Server) checkNewContainer(r *http.Request) error {
	var seen bytes.Buffer
	var req struct {
		HostConfig       struct{ NetworkMode string }
		NetworkingConfig struct{ EndpointsConfig object }
	}
	_ = json.NewDecoder(io.TeeReader(io.LimitReader(r.Body, dialect.MaxBody), &seen)).Decode(&req) // the engine judges the body
	r.Body = io.NopCloser(io.MultiReader(&seen, r.Body))
	for _, ref := range append(api.SortedKeys(req.NetworkingConfig.EndpointsConfig), req.HostConfig.NetworkMode) {
		n, err := s.clusterNetwork(r, ref)
		if err == nil && ref != network.NetworkDefault && (n.Name == ref || n.ID == ref) && !s.engineHas(r, ref) {
			return onlyTasks(n.Name)
		}
	}
	return nil
}

func onlyTasks(name string) error {
	return api.Errorf(api.CodeDenied, "orch cannot connect containers to the cluster's network %s, or disconnect them, even if it is attachable: "+
		"only the tasks of services join it (`docker service create --network`, `docker service update --network-add`)", name)
}
