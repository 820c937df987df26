package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/audit"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A node records the calls that it answers itself, also those of Docker's socket on a locked manager.
func TestNodeRecordsItsOwnProcedures(t *testing.T) {
	n, _ := founded(t, t.TempDir())
	n = testNode(t, n.StateDir)
	n.set(locked{})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	served := make(chan error)
	go func() { served <- n.newServer(n, n.log).ServeLocal(ctx, filepath.Join(n.RunDir, SocketName), "") }()
	defer func() { stop(); <-served }()
	client := n.localClient()
	wait.Poll(ctx, 10*time.Millisecond, func() bool {
		_, err := rpc.Do(ctx, client, api.CallRestored, &api.Empty{})
		return !rpc.Unreached(err)
	})

	ada := api.WithAuthor(ctx, api.Author{User: "ada"})
	_, _ = rpc.Do(ada, client, api.CallJoin, &api.JoinRequest{Token: "hunter2"})
	unlock := httptest.NewRequestWithContext(ada, http.MethodPost, "/swarm/unlock", strings.NewReader(`{"UnlockKey":"hunter2"}`))
	unlock.Header.Set("Content-Type", "application/json")
	_ = n.serveDocker(httptest.NewRecorder(), unlock)
	_ = rpc.Send(ctx, client, api.CallRestore, &api.RestoreRequest{Key: "hunter2"}, io.MultiReader())

	var got []string
	for _, r := range testNode(t, n.StateDir).trail.Read(new(audit.Cursor)) { // after a restart
		got = append(got, fmt.Sprint(r.Procedure, " ", r.Result, " by ada: ", r.By == api.Author{User: "ada", From: n.Hostname}))
		if strings.Contains(r.Detail, "hunter2") {
			t.Errorf("the record %+v has a key", r)
		}
	}
	if diff := cmp.Diff([]string{"Join failed by ada: true", "Unlock failed by ada: true", "Restore failed by ada: false"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
