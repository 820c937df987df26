package orchestrator_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func (c *cluster) remove(ids ...api.ServiceID) {
	var changes []api.Change
	for _, id := range ids {
		changes = append(changes, api.Change{Service: c.snap.Services[id], Delete: true})
	}
	c.commit(c.snap.InStopOrder(changes))
}

func TestStopOrder(t *testing.T) {
	all := func(c *cluster) { c.remove(api.SortedKeys(c.snap.Services)...) }
	needs := func(c *cluster, id, on string) {
		c.service(id, func(s *api.ServiceSpec) {
			s.DependsOn = []api.Dependency{{Service: "blog_" + on, Condition: api.DependencyStarted}}
		})
	}
	for _, tt := range []struct {
		name   string
		remove func(*cluster)
		want   []string // the services that are told to stop together
	}{
		{"chain", all, []string{"other web", "api", "db"}},
		{"one after the other", func(c *cluster) { c.remove("web"); c.remove("api") }, []string{"web", "api"}},
		{"a dependent stays", func(c *cluster) { c.remove("db") }, []string{"db"}},
		{"through a service without tasks", func(c *cluster) {
			c.service("api", func(s *api.ServiceSpec) { s.Replicas = 0 })
			c.settle(func() {})
			all(c)
		}, []string{"other web", "db"}},
		{"lost node", func(c *cluster) {
			c.changeNode(c.running("web")[0].NodeID, func(n *api.Node) { n.State = api.NodeDown })
			all(c)
		}, []string{"api other", "db"}},
		{"cycle", func(c *cluster) { needs(c, "db", "web"); all(c) }, []string{"db other", "web", "api"}},
		{"deployed again at once", func(c *cluster) {
			all(c)
			c.service("new", func(s *api.ServiceSpec) { s.Name = "blog_db" })
		}, []string{"other web", "api", "db"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(4)
			c.service("db", nil)
			c.service("other", nil)
			needs(c, "api", "db")
			needs(c, "web", "api")
			c.settle(func() {})
			tt.remove(c)
			var got []string
			for {
				c.settleWith(func() {}, func(t *api.Task) (api.TaskStatus, bool) { // tasks take long to stop
					status, ok := c.next(t)
					return status, ok && (t.Status.State.Terminal() || t.Desired != api.DesiredStop)
				})
				var stopping []string
				for _, task := range c.snap.Tasks {
					if task.Desired == api.DesiredStop {
						stopping = append(stopping, string(task.ServiceID))
						c.report(task.ID, api.TaskStatus{State: api.TaskShutdown})
					}
				}
				if stopping == nil {
					break
				}
				slices.Sort(stopping)
				got = append(got, strings.Join(stopping, " "))
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("order (-want +got):\n%s", diff)
			}
			if left := c.snap.Departing(); left != nil {
				t.Errorf("still departing: %v", left)
			}
			for id := range c.snap.Services {
				if c.serving(id) != 1 {
					t.Errorf("%s does not serve", id)
				}
			}
		})
	}
}
