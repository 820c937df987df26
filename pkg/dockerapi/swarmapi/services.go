package swarmapi

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerspec"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/find"
)

func findService(snap *api.Snapshot, ref string) (*api.Service, error) {
	svc, err := find.Service(snap, ref)
	return svc, inSwarmsWords(err, api.KindService, ref)
}

// isOwn reports whether orch has made a service for itself, for `orch run`, or for a step of pre_start. Lists leave
// such services out, because tools update or remove all that they find.
func isOwn(svc *api.Service) bool {
	return svc.Editable() != nil || svc.Spec.Task.Attended != nil || svc.Spec.PreStartStep != nil
}

// serviceCache has the listed services in Docker's format. Proxies ask for the whole list again and again.
type serviceCache struct {
	mu      sync.Mutex
	entries map[api.ServiceID]cachedService
}

type cachedService struct {
	modified api.Version // of the service; a change of its record changes it too
	shown    *swarm.Service
}

// get returns a service without ServiceStatus. The caller must not change its sections.
func (c *serviceCache) get(snap *api.Snapshot, svc *api.Service) (swarm.Service, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) > 2*len(snap.Services) { // forget removed services
		c.entries = make(map[api.ServiceID]cachedService)
	}
	modified := api.Version{Epoch: snap.Version().Epoch, Index: svc.Meta.Modified}
	if entry, known := c.entries[svc.ID]; known && entry.modified == modified {
		return *entry.shown, nil
	}
	shown, err := shownService(snap, svc)
	if err != nil {
		return swarm.Service{}, err
	}
	c.entries[svc.ID] = cachedService{modified, shown}
	return *shown, nil
}

func (c *serviceCache) list(snap *api.Snapshot, r *http.Request) ([]swarm.Service, error) {
	f, err := dialect.FiltersOf(r, "id", "label", "mode", "name", "runtime")
	if err != nil {
		return nil, err
	}
	var statuses map[api.ServiceID]*swarm.ServiceStatus
	if dialect.Flag(r, "status") && !dialect.VersionOf(r).Before(dialect.Version{Major: 1, Minor: 41}) {
		statuses = serviceStatuses(snap)
	}
	list := []swarm.Service{}
	for _, svc := range api.Sorted(snap.Services) {
		if isOwn(svc) || !serviceMatches(svc, f) {
			continue
		}
		shown, err := c.get(snap, svc)
		if err != nil {
			return nil, err
		}
		shown.ServiceStatus = statuses[svc.ID]
		list = append(list, shown)
	}
	return list, nil
}

func serviceMatches(svc *api.Service, f dialect.Filters) bool {
	return f.Begins("id", string(svc.ID)) && f.Begins("name", svc.Spec.Name) && f.Is("mode", string(svc.Spec.Mode)) && f.Is("runtime", string(swarm.RuntimeContainer)) &&
		(len(f["label"]) == 0 || f.Labels("label", dockerview.Labels(svc.Stack, svc.Spec.Labels)))
}

func inspectService(snap *api.Snapshot, r *http.Request) (*swarm.Service, error) {
	svc, err := findService(snap, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	shown, err := shownService(snap, svc)
	if err == nil && dialect.Flag(r, "insertDefaults") {
		shown.Spec = dockerspec.WithDefaults(shown.Spec)
	}
	return shown, err
}

func (s *Server) createService(w http.ResponseWriter, r *http.Request) error {
	res, err := s.sendService(w, r, &api.DockerChange{Action: api.DockerCreate})
	if err != nil {
		return err
	}
	return dialect.Reply(w, http.StatusCreated, swarm.ServiceCreateResponse{ID: res.ID, Warnings: res.Warnings})
}

func (s *Server) removeService(_ http.ResponseWriter, r *http.Request) error {
	_, err := s.change(r.Context(), &api.DockerChange{Kind: api.KindService, Action: api.DockerRemove, Object: r.PathValue("id")})
	return err
}

func (s *Server) updateService(w http.ResponseWriter, r *http.Request) (err error) {
	req := &api.DockerChange{Action: api.DockerUpdate, Object: r.PathValue("id")}
	if req.Version, err = versionOf(r); err != nil {
		return err
	}
	switch rollback := r.URL.Query().Get("rollback"); rollback {
	case "", "none":
	case "previous":
		req.Action = api.DockerRollback
	default:
		return api.Errorf(api.CodeInvalid, "unrecognized rollback option %q: give previous or none", rollback)
	}
	switch from := swarm.RegistryAuthSource(r.URL.Query().Get("registryAuthFrom")); from {
	case "", swarm.RegistryAuthFromSpec:
	case swarm.RegistryAuthFromPreviousSpec:
		req.AuthOfPrevious = true
	default:
		return api.Errorf(api.CodeInvalid, "unsupported registryAuthFrom value %q: give spec or previous-spec", from)
	}
	res, err := s.sendService(w, r, req)
	if err != nil {
		return err
	}
	return dialect.Reply(w, http.StatusOK, swarm.ServiceUpdateResponse{Warnings: res.Warnings})
}

// sendService completes a change with the spec and the credentials of a request, and has the leader make it.
func (s *Server) sendService(w http.ResponseWriter, r *http.Request, req *api.DockerChange) (_ *api.DockerChanged, err error) {
	req.Kind = api.KindService
	var sent sentService
	if req.Spec, err = dialect.Decode(w, r, &sent); err != nil {
		return nil, err
	}
	// The leader refuses this too, but its errors cannot have Swarm's status.
	if svc, err := find.Service(s.m.Replica.Snapshot(), req.Object); err == nil && req.Action == api.DockerUpdate {
		if err := dockerspec.CheckFixed(&svc.Spec, &sent.ServiceSpec); err != nil {
			return nil, dialect.Errorf(http.StatusNotImplemented, "%v", err)
		}
	}
	if req.Auth, err = registryAuth(r.Header.Get(registry.AuthHeader)); err != nil {
		return nil, err
	}
	return s.change(r.Context(), req)
}

// registryAuth decodes the header with a registry's credentials. It returns nil if there are none.
func registryAuth(header string) (*api.RegistryAuth, error) {
	var given registry.AuthConfig
	text, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(header))
	if header != "" && (err != nil || json.Unmarshal(text, &given) != nil) { // the cause could quote the password
		return nil, api.Errorf(api.CodeInvalid, "invalid header %s: give JSON in base64url", registry.AuthHeader)
	}
	if given.RegistryToken != "" {
		return nil, api.Errorf(api.CodeInvalid, "header %s: orch does not support registrytoken: give a password or an identitytoken", registry.AuthHeader)
	}
	pair, _ := base64.StdEncoding.DecodeString(given.Auth)
	user, password, _ := strings.Cut(string(pair), ":")
	auth := api.RegistryAuth{Username: cmp.Or(given.Username, user), Password: cmp.Or(given.Password, password), Token: given.IdentityToken}
	if auth == (api.RegistryAuth{}) {
		return nil, nil
	}
	return &auth, nil
}
