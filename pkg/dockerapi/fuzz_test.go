package dockerapi

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
)

// reaches sends a body. It returns the status, and whether the engine got the request. The engine must get the body
// unchanged, although the server has read it.
func reaches(t *testing.T, s *Server, engine *newerEngine, route, body string) (status int, reached bool) {
	t.Helper()
	request := "POST /v1.44" + route + " " + body
	status = send(s, request).Code
	engine.mu.Lock()
	defer engine.mu.Unlock()
	for _, asked := range engine.asked {
		if !strings.HasPrefix(asked, "POST ") {
			continue
		}
		reached = true
		if diff := cmp.Diff(strings.TrimSpace(request), asked); diff != "" {
			t.Errorf("-sent +what the engine got:\n%s", diff)
		}
	}
	engine.asked = nil
	return status, reached
}

// FuzzEngineBodies sends a body to the routes that read it before the engine does. Whether the engine gets it must
// follow from Docker's own types.
func FuzzEngineBodies(f *testing.F) {
	for _, body := range []string{
		`{"Image":"web","HostConfig":{"NetworkMode":"bridge"}}`, `{"hostconfig":{"networkmode":"shop_default"}}`,
		`{"NetworkingConfig":{"EndpointsConfig":{"bridge":null,"n1":{"Aliases":["a"]}}}}`, `{"HostConfig":{"NetworkMode":"n"}} and more`,
		`{"Name":"own","Driver":"bridge"}`, `{"Name":"shop_default"}`, `{"Name":"own","driver":"overlay"}`, `{"Scope":"swarm"}`,
		`{"Env":["` + strings.Repeat("x", 600) + `"]}`, `{"HostConfig":1}`, `null`, ``,
	} {
		f.Add(body)
	}
	s, engine := worker(f)
	f.Fuzz(func(t *testing.T, body string) {
		status, reached := reaches(t, s, engine, "/containers/create", body)
		if reached == (status == http.StatusForbidden) {
			t.Errorf("a container: status %d; the engine was asked: %v", status, reached)
		}
		var c container.CreateRequest
		if json.Unmarshal([]byte(body), &c) == nil && reached == joinsCluster(&c) {
			t.Errorf("a container on the cluster's network: %v; the engine was asked: %v", joinsCluster(&c), reached)
		}

		status, reached = reaches(t, s, engine, "/networks/create", body)
		var n network.CreateRequest
		if err := json.Unmarshal([]byte(body), &n); err == nil {
			if local := n.Driver != "overlay" && n.Scope != "swarm" && n.Name != "shop_default"; reached != local {
				t.Errorf("a network of the engine: %v; status %d; the engine was asked: %v", local, status, reached)
			}
		} else if !json.Valid([]byte(body)) && status != http.StatusBadRequest {
			t.Errorf("a network in invalid JSON: status %d", status)
		}
	})
}

func joinsCluster(c *container.CreateRequest) bool {
	ofCluster := func(ref string) bool { return ref == "shop_default" || ref == "n1" }
	if c.NetworkingConfig != nil {
		for ref := range c.NetworkingConfig.EndpointsConfig {
			if ofCluster(ref) {
				return true
			}
		}
	}
	return c.HostConfig != nil && ofCluster(string(c.HostConfig.NetworkMode))
}
