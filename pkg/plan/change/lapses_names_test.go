package change_test

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Staging and production both have a service db, and share the network of a proxy.
func TestNameFallsToAnotherStack(t *testing.T) {
	const (
		web    = "web: {image: 'web:1', networks: [shared]}"
		db     = "db: {image: 'redis:7', networks: [shared]}"
		shared = "networks: {shared: {name: shared, external: true}}"
	)
	file := func(services ...string) string { return "services: {" + strings.Join(services, ", ") + "}\n" + shared }
	for name, test := range map[string]struct{ theirs, next, want string }{
		"unchanged":                {db, file(web, db), ""},
		"new tag":                  {db, file(web, strings.Replace(db, ":7", ":8", 1)), ""},
		"removed":                  {db, file(web), "name:shop_db"},
		"renamed":                  {db, file(web, "cache: {image: 'redis:7', networks: [shared]}"), "name:shop_db"},
		"renamed, with an alias":   {db, file(web, "cache: {image: 'redis:7', networks: {shared: {aliases: [DB]}}}"), ""},
		"on another network":       {db, file(web, "db: {image: 'redis:7'}"), "name:shop_db"},
		"both on another network":  {db, file("web: {image: 'web:1'}", "db: {image: 'redis:7'}"), ""},
		"removed with its clients": {db, file("other: {image: 'web:1', networks: [shared]}"), ""},
		"theirs has another name":  {"store: {image: 'redis:7', networks: [shared]}", file(web), ""},
		"theirs is no database":    {"db: {image: 'web:1', networks: [shared]}", file(web), ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 0, 1)
			theirs := c.file("services: {" + test.theirs + "}\nnetworks: {shared: {name: shared}}")
			theirs.Stack, theirs.Services[0].Name = "prod", "prod_"+theirs.Services[0].Alias
			c.storeEdit(theirs)
			c.storeEdit(c.file(file(web, db)))
			if got := c.accepts(c.pruning(test.next)); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
			if got := c.accepts(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}); got != "" {
				t.Errorf("the removal of the stack: %q", got)
			}
		})
	}
}
