package change

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A service on an encrypted network is refused while a node that it needs cannot encrypt.
// Nothing of the stack is created.
func TestDeployEncrypted(t *testing.T) {
	snap := state()
	snap.Nodes = map[api.NodeID]*api.Node{
		"a": {ID: "a", Hostname: "n1", State: api.NodeReady, Info: api.NodeInfo{Encryption: &api.Encryption{}}},
		"b": {ID: "b", Hostname: "n2", State: api.NodeReady, Info: api.NodeInfo{Encryption: &api.Encryption{Lacks: "no WireGuard in there"}}},
		"c": {ID: "c", Hostname: "n3", State: api.NodeReady}, // has not reported yet
	}
	snap.Networks["old"] = &api.Network{ID: "old", Name: "secret", Encrypted: true}
	back := []api.NetworkSpec{{Name: "blog_back", Encrypted: true}}
	service := func(change func(*api.ServiceSpec)) api.ServiceSpec {
		s := spec("blog_db")
		s.Networks = []string{"blog_back"}
		if change != nil {
			change(&s)
		}
		return s
	}
	onlyOnA := func(s *api.ServiceSpec) {
		s.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: "==", Value: "n1"}}
	}
	for _, test := range []struct {
		name     string
		service  api.ServiceSpec
		networks []api.NetworkSpec
		want     []string // none: accepted
	}{
		{"anywhere", service(nil), back, []string{"blog_db", "blog_back", "n2 (no WireGuard in there)", "n3 (", "constraints"}},
		{"on a node that can encrypt", service(onlyOnA), back, nil},
		{"with a port that all nodes forward", service(func(s *api.ServiceSpec) {
			onlyOnA(s)
			s.Ports = []api.Port{{Published: 90, Target: 90, Protocol: api.TCP}}
		}), back, []string{"n2 (", "n3 (", "forward its clients"}},
		{"with a host name", service(func(s *api.ServiceSpec) {
			onlyOnA(s)
			s.HTTP = []api.HTTPRoute{{Host: "a.test", Port: 80}}
		}), back, []string{"n2 (", "n3 (", "forward its clients"}},
		{"with a port of the node", service(func(s *api.ServiceSpec) {
			onlyOnA(s)
			s.Ports = []api.Port{{Published: 90, Target: 90, Protocol: api.TCP, Host: true}}
		}), back, nil},
		{"on an existing network", service(func(s *api.ServiceSpec) { s.Networks = []string{"secret"} }),
			[]api.NetworkSpec{{Name: "secret", External: true}}, []string{"secret", "n2 ("}},
		{"not encrypted", service(nil), []api.NetworkSpec{{Name: "blog_back"}}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			ids := 0
			newID := func() string { ids++; return fmt.Sprint("id", ids) }
			req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{test.service}, Networks: test.networks}
			changes, _, err := planDeploy(snap, req, newID, time.Unix(0, 0))
			if test.want == nil {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if err == nil || len(changes) > 0 {
				t.Fatalf("%d changes, %v", len(changes), err)
			}
			for _, word := range test.want {
				if !strings.Contains(err.Error(), word) {
					t.Errorf("the error does not say %q: %v", word, err)
				}
			}
			if strings.Contains(err.Error(), "n1 (") {
				t.Errorf("the error names a node that can encrypt: %v", err)
			}
		})
	}
}
