package releases

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// guarded returns a service with one port for its database.
func guarded(name, image string, published uint16, allow api.Sources) api.ServiceSpec {
	spec := service(name, image)
	spec.Ports = []api.Port{{Published: published, Target: 5432, Protocol: api.TCP, Allow: allow}}
	return spec
}

func TestRollbackKeepsAPortGuarded(t *testing.T) {
	const office, home, all = "198.51.100.0/24", "203.0.113.0/24", "0.0.0.0/0,::/0"
	db := func(image string, allow api.Sources) api.ServiceSpec { return guarded("db", image, 5432, allow) }
	for name, tt := range map[string]struct {
		releases []api.ServiceSpec // the rollback returns to the first one
		want     api.Sources
		warns    bool
	}{
		"a newer allow stays":        {[]api.ServiceSpec{db("db:1", ""), db("db:2", office)}, office, true},
		"a changed allow stays":      {[]api.ServiceSpec{db("db:1", home), db("db:2", office)}, office, true},
		"the same allow":             {[]api.ServiceSpec{db("db:1", office), db("db:2", office)}, office, false},
		"a dropped allow returns":    {[]api.ServiceSpec{db("db:1", office), db("db:2", "")}, office, false},
		"an allow for all goes":      {[]api.ServiceSpec{db("db:1", office), db("db:2", all)}, office, false},
		"an allow in between":        {[]api.ServiceSpec{db("db:1", ""), db("db:2", office), db("db:3", "")}, "", false},
		"another number":             {[]api.ServiceSpec{db("db:1", ""), guarded("db", "db:2", 15432, office)}, office, true},
		"a renamed service":          {[]api.ServiceSpec{db("db:1", ""), guarded("pg", "db:2", 5432, office)}, office, true},
		"a port that was closed":     {[]api.ServiceSpec{db("db:1", ""), db("db:2", office), service("db", "db:3")}, office, true},
		"a service that was removed": {[]api.ServiceSpec{db("db:1", ""), db("db:2", office), service("web", "web:1")}, office, true},
		"another service's port":     {[]api.ServiceSpec{db("db:1", ""), guarded("pg", "db:2", 15432, office)}, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			for _, spec := range tt.releases {
				c.do(deploy(spec))
			}
			plan := c.rollBack(1)
			svc := c.snap().ServiceByName("shop_db")
			equal(t, "image", "db:1", svc.Spec.Task.Image)
			equal(t, "allow", tt.want, svc.Ports[0].Allow)
			saysSo := func(warning string) bool { return strings.Contains(warning, "port 5432 keeps its newer x-orch.allow") }
			equal(t, "warning", tt.warns, slices.ContainsFunc(plan.Warnings, saysSo))
		})
	}
}

func TestRollbackKeepsLimits(t *testing.T) {
	c := newCluster(t)
	first := guarded("db", "db:1", 5432, "")
	first.Connections, first.Exempt = api.Rate{Count: 900, Per: time.Second}, "203.0.113.0/24"
	c.do(deploy(first))
	limited := guarded("db", "db:2", 5432, "")
	limited.Connections, limited.Exempt = api.Rate{Count: 9, Per: time.Second}, "198.51.100.0/24"
	limited.Ports[0].Limit = api.Rate{Count: 3, Per: time.Second}
	c.do(deploy(limited))
	c.rollBack(1)
	got := c.snap().ServiceByName("shop_db").Spec
	equal(t, "limits", []any{limited.Connections, limited.Exempt, limited.Ports[0].Limit}, []any{got.Connections, got.Exempt, got.Ports[0].Limit})
}

// The node's own network cannot enforce an allow. The refusal names a way out.
func TestRollbackToTheHostsNetwork(t *testing.T) {
	c := newCluster(t)
	onHost := service("db", "db:1")
	onHost.Task.NetworkMode, onHost.Networks = api.NetworkHost, nil
	c.do(deploy(onHost))
	c.do(deploy(guarded("db", "db:2", 5432, "198.51.100.0/24")))
	_, err := planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", To: 1})
	if api.CodeOf(err) != api.CodeConflict {
		t.Fatalf("the rollback opens the port: %v", err)
	}
	c.do(deploy(guarded("db", "db:2", 5432, "")))
	c.rollBack(1)
	equal(t, "network", api.NetworkHost, c.snap().ServiceByName("shop_db").Spec.Task.NetworkMode)
}

func TestRollbackKeepsAPortLocal(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(guarded("db", "db:1", 5432, "")))
	local := guarded("db", "db:2", 5432, "")
	local.Ports[0].HostIP = netip.MustParseAddr("127.0.0.1")
	c.do(deploy(local))
	c.rollBack(1)
	spec := c.snap().ServiceByName("shop_db").Spec
	equal(t, "image and address", "db:1 127.0.0.1", spec.Task.Image+" "+spec.Ports[0].HostIP.String())
}
