package swarmapi

import (
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// files answers the routes of secrets, or of configs.
type files struct {
	*Server
	class api.FileClass
}

func (s *Server) serveFiles(class api.FileClass) {
	f, path := files{s, class}, "/"+string(class)+"s"
	s.handle("GET "+path, read(s, f.list))
	s.handle("GET "+path+"/{id}", read(s, f.inspect))
	s.handle("POST "+path+"/create", f.create)
	s.handle("POST "+path+"/{id}/update", f.update)
	s.handle("DELETE "+path+"/{id}", f.remove)
}

// serviceUsers is Snapshot.FileUsers without the tasks.
func serviceUsers(snap *api.Snapshot) map[api.FileID][]string {
	return (&api.Snapshot{Cluster: snap.Cluster, Services: snap.Services, Files: snap.Files}).FileUsers()
}

// currentFiles returns one version of each secret or config, by name: the version outside of stacks, or else the
// newest that a service uses, or else the newest.
func currentFiles(snap *api.Snapshot, class api.FileClass) map[string]*api.File {
	users := serviceUsers(snap)
	rank := func(f *api.File) int {
		if f.Stack == "" {
			return 2
		}
		return min(len(users[f.ID]), 1)
	}
	current := make(map[string]*api.File)
	for _, f := range snap.FilesByName(class) { // the newest first
		if other := current[f.Name]; other == nil || rank(f) > rank(other) {
			current[f.Name] = f
		}
	}
	return current
}

// findFile returns the current version of a secret or config. The IDs of its other versions stand for it too.
func findFile(snap *api.Snapshot, class api.FileClass, ref string) (*api.File, error) {
	f, err := find.File(snap, &api.FileRequest{Class: class, File: ref})
	if err != nil {
		return nil, inSwarmsWords(err, api.Kind(class), ref)
	}
	return currentFiles(snap, class)[f.Name], nil
}

// shownFile returns a secret or config in the format of Docker's API. A secret's JSON is that of a config without data.
func shownFile(f *api.File) *swarm.Config {
	out := dockerview.Config(&api.FileEntry{ID: f.ID, Name: f.Name, Stack: change.StackOfFile(f), Labels: f.Labels, CreatedAt: f.CreatedAt, UpdatedAt: f.UpdatedAt})
	out.Version.Index = uint64(f.Meta.Modified)
	if f.Class == api.ClassConfig {
		out.Spec.Data = f.Data
	}
	return out
}

func (s files) list(snap *api.Snapshot, r *http.Request) ([]*swarm.Config, error) {
	keys := []string{"id", "label", "name"}
	if s.class == api.ClassSecret {
		keys = append(keys, "names")
	}
	filters, err := dialect.FiltersOf(r, keys...)
	if err != nil {
		return nil, err
	}
	list := []*swarm.Config{}
	for _, f := range api.Sorted(currentFiles(snap, s.class)) {
		shown := shownFile(f)
		if filters.Begins("id", shown.ID) && filters.Begins("name", f.Name) && filters.Is("names", f.Name) && filters.Labels("label", shown.Spec.Labels) {
			list = append(list, shown)
		}
	}
	return list, nil
}

func (s files) inspect(snap *api.Snapshot, r *http.Request) (*swarm.Config, error) {
	f, err := findFile(snap, s.class, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return shownFile(f), nil
}

func (s files) create(w http.ResponseWriter, r *http.Request) error {
	spec, err := dialect.Decode(w, r, new(swarm.SecretSpec))
	if err != nil {
		return err
	}
	res, err := s.change(r.Context(), &api.DockerChange{Kind: api.Kind(s.class), Action: api.DockerCreate, Spec: spec})
	if err != nil {
		return err
	}
	return dialect.Reply(w, http.StatusCreated, swarm.SecretCreateResponse{ID: res.ID})
}

func (s files) update(w http.ResponseWriter, r *http.Request) error {
	spec, version, err := decodeUpdate(w, r, new(swarm.SecretSpec))
	if err != nil {
		return err
	}
	_, err = s.change(r.Context(), &api.DockerChange{Kind: api.Kind(s.class), Action: api.DockerUpdate, Object: r.PathValue("id"), Version: version, Spec: spec})
	return err
}

func (s files) remove(w http.ResponseWriter, r *http.Request) error {
	if _, err := s.change(r.Context(), &api.DockerChange{Kind: api.Kind(s.class), Action: api.DockerRemove, Object: r.PathValue("id")}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
