package rpc

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Only a newer manager of the caller's own cluster is a sign that the CA was replaced.
func TestLaterAuthority(t *testing.T) {
	old, next, stranger := newCluster(t), newCluster(t), newCluster(t)
	next.id = old.id
	issued := time.Now().Add(-time.Hour)
	for name, test := range map[string]struct {
		server *Security
		want   bool
	}{
		"the next CA":     {next.node(t, api.RoleManager), true},
		"the same CA":     {old.node(t, api.RoleManager), false},
		"an earlier CA":   {secured(next.issue(t, api.RoleManager, issued.Add(-time.Hour))), false},
		"another cluster": {stranger.node(t, api.RoleManager), false},
	} {
		addr := start(t, test.server, nil).addr
		node := secured(old.issue(t, api.RoleWorker, issued))
		_, err := call(t, NewPool(node).Manager(addr), api.CallReport.Path)
		if got := node.MetLaterAuthority(); got != test.want {
			t.Errorf("%s: MetLaterAuthority is %v after %v", name, got, err)
		}
		user := NewUserClient(old.issue(t, api.RoleUser, issued), []string{addr})
		conn, err := user.dial(t.Context())
		if err == nil {
			conn.Close()
		}
		if got := strings.Contains(fmt.Sprint(err), "`orch user renew`"); got != test.want {
			t.Errorf("%s: a user gets %v", name, err)
		}
	}
}
