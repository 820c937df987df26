package change

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A service that was renamed in the compose file conflicts with itself. The message says how to
// get rid of the old one.
func TestRenamedService(t *testing.T) {
	req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_site", 8080)}}
	_, _, err := planDeploy(state(), req, ids(), time.Time{})
	const want = "service blog_site: port 8080/tcp is already published by service blog_web; this deploy does not define blog_web any more: remove it with --prune"
	if err == nil || err.Error() != want || api.CodeOf(err) != api.CodeConflict {
		t.Errorf("got  %v\nwant %s", err, want)
	}
	req.Prune = true
	if _, done, err := planDeploy(state(), req, ids(), time.Time{}); err != nil || len(done) != 2 {
		t.Errorf("with --prune: %v, %v", done, err)
	}

	other := &api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{spec("shop_web", 8080)}}
	if _, _, err := planDeploy(state(), other, ids(), time.Time{}); err == nil || strings.Contains(err.Error(), "--prune") {
		t.Errorf("a port of another stack: %v", err)
	}
}

func TestWarnOrphans(t *testing.T) {
	for _, tt := range []struct {
		req  api.DeployRequest
		want string
	}{
		{api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_db")}}, "blog_web; they run on, and --prune removes them"},
		{api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_db")}, Prune: true}, ""},
		{api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_web")}}, ""},
		{api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{spec("shop_db")}}, ""},
	} {
		plan, err := Make(Input{Snapshot: state(), NewID: ids()}, Deploy{DeployRequest: &tt.req})
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(plan.warnings, "\n")
		if (got == "") != (tt.want == "") || !strings.HasSuffix(got, tt.want) {
			t.Errorf("%s, %s: %q, want %q", tt.req.Stack, tt.req.Services[0].Name, got, tt.want)
		}
	}
}
