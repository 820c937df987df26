package network

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// namedBlog has a service db with two tasks and names of all kinds. A service of another stack shares its network.
func namedBlog() *api.Snapshot {
	view := blog()
	web, db := view.Services["web"], view.Services["db"]
	web.Stack, db.Stack = "blog", "blog"
	web.Spec.Links = map[string]string{"Store": "blog_db"}
	db.Spec.Task = api.TaskSpec{Hostname: "DB-{{.Task.Slot}}", Container: &api.ContainerOptions{Domainname: "Blog.test."}}
	db.Spec.NetworkAliases = map[string][]string{"blog_back": {"SQL.alias.test"}}
	view.Tasks["d2"] = task("d2", "db", "b", "10.128.0.21", api.EndpointPending, "back")
	view.Tasks["d2"].Slot = 2
	view.Services["mail"] = &api.Service{ID: "mail", Stack: "shop", VIP: ip("10.128.0.4"), Spec: api.ServiceSpec{
		Name: "shop_mail", Alias: "mail", Networks: []string{"blog_back"}, Task: api.TaskSpec{Hostname: "api.example.com"},
		NetworkAliases: map[string][]string{"blog_back": {"db-1", "pay.blog.test"}},
		HTTP:           []api.HTTPRoute{{Host: "wiki"}, {Host: "db"}, {Host: "wiki.internal"}},
	}}
	view.Tasks["m1"] = task("m1", "mail", "b", "10.128.0.30", api.EndpointReady, "back")
	return view
}

func TestReachByEachName(t *testing.T) {
	const db, mail = "10.128.0.20 10.128.0.21 10.128.0.3", "10.128.0.30 10.128.0.4"
	const outside = "lookup" // the entry also has the addresses that a lookup returns
	for host, want := range map[string]string{
		"db":                      db,
		"tasks.db":                db + " " + outside,
		"store":                   db,
		"sql.alias.test":          db + " " + outside,
		"db.blog_back":            db + " " + outside,
		"tasks.store.blog_back":   db + " " + outside,
		"db.blog_front":           outside,
		"db-1":                    "10.128.0.20",
		"DB-2.blog.test.":         "10.128.0.21 " + outside,
		"db-2.blog_back":          "10.128.0.21 " + outside,
		"db-3":                    "",
		"tasks.db-2":              outside,
		"d2":                      "10.128.0.21",
		"blog-db-2":               "10.128.0.21",
		"*.blog.test":             "10.128.0.20 10.128.0.21 " + outside,
		"*.alias.test":            db + " " + outside,
		"*":                       outside,
		"shop_mail":               mail,
		"shop_mail.blog_back":     mail + " " + outside,
		"shop-mail-1":             "10.128.0.30",
		"mail":                    "",
		"mail.blog_back":          outside,
		"api.example.com":         outside,
		"*.example.com":           outside,
		"pay.blog.test":           outside,
		"pay.blog.test.blog_back": outside,
		"wiki":                    outside,
		"wiki.internal":           outside,
	} {
		view := namedBlog()
		view.Services["web"].Spec.Reach = reachFor(t, host+":80")
		reach := Plan(view, "a", nil, nil).Rules.Reaches[0]
		var got []string
		for prefix, ports := range reach.Ranges {
			got = append(got, prefix.Addr().String())
			if !prefix.IsSingleIP() || !slices.Equal(ports, []api.PortRange{{First: 80, Last: 80, Protocol: api.TCP}}) {
				t.Errorf("%s allows %v at %v", host, prefix, ports)
			}
		}
		if slices.Sort(got); len(reach.Names) > 0 {
			got = append(got, outside)
		}
		if diff := cmp.Diff(want, strings.Join(got, " ")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", host, diff)
		}
	}
}

func TestReachByAnAmbiguousDefaultName(t *testing.T) {
	view := namedBlog()
	view.Services["web"].Spec.Reach = reachFor(t, "shop-old-mail-1")
	view.Services["mail"].Spec.Alias = "old-mail"
	ranges := func() string { return fmt.Sprint(Plan(view, "a", nil, nil).Rules.Reaches[0].Ranges) }
	if got := ranges(); !strings.Contains(got, "10.128.0.30/32") {
		t.Errorf("one stack has the name: %s", got)
	}
	view.Services["db"].Stack, view.Services["db"].Spec.Alias = "shop-old", "mail"
	if got := ranges(); got != "map[]" {
		t.Errorf("two stacks have the name: %s", got)
	}
}
