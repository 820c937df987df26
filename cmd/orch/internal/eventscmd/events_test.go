package eventscmd

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// When the manager that sends events is gone, another one continues where it stopped. An interrupt
// ends the command without an error.
func TestEventsOutliveAManager(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	var asked []api.Index
	mux := rpc.NewMux()
	rpc.ServeStream(mux, api.CallEvents, func(_ context.Context, req *api.EventsRequest, send func(*api.Events) error) error {
		asked = append(asked, req.After)
		node := api.ClusterEvent{Kind: api.KindNode, ID: "a1", Name: "n1", What: "down"}
		switch len(asked) {
		case 1:
			if err := send(&api.Events{Index: 7, Events: []api.ClusterEvent{node}}); err != nil {
				return err
			}
			panic(http.ErrAbortHandler)
		case 2:
			return api.Errorf(api.CodeUnavailable, "no quorum")
		case 3:
			node.What = "ready"
			return send(&api.Events{Index: 9, Events: []api.ClusterEvent{node}})
		}
		interrupt()
		return nil
	})
	socket := clitest.ServeLocal(t, mux)
	var out bytes.Buffer
	cmd := orch.Root()
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	cmd.SetArgs([]string{"--host", "unix://" + socket, "events", "--format", "{{.kind}} {{.name}} {{.what}}"})
	if err := cmd.ExecuteContext(ctx); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff("node n1 down\nnode n1 ready\n", out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]api.Index{0, 7, 7, 9}, asked); diff != "" {
		t.Errorf("asked for what comes after (-want +got):\n%s", diff)
	}
}

// --since, --until and --filter choose events, and Docker's templates show them.
func TestEventsThatWereAskedFor(t *testing.T) {
	at := time.Date(2026, 1, 31, 15, 0, 0, 0, time.Local)
	mux := rpc.NewMux()
	rpc.ServeStream(mux, api.CallEvents, func(_ context.Context, req *api.EventsRequest, send func(*api.Events) error) error {
		if !req.Since.Equal(at) {
			t.Errorf("asked for events since %v", req.Since)
		}
		return send(&api.Events{Index: 9, Events: []api.ClusterEvent{
			{At: at, Kind: api.KindTask, ID: "t1", Name: "blog_web.1", Node: "n1", Service: "blog_web", Stack: "blog", What: "running"},
			{At: at, Kind: api.KindService, ID: "s1", Name: "blog_web", Stack: "blog", What: "updated"},
			{At: at, Kind: api.KindSecret, ID: "f1", Name: "key", What: "created"},
			{At: at, Kind: api.KindNode, ID: "a1", Name: "n1", What: "down"},
			{At: at.Add(2 * time.Hour), Kind: api.KindNode, ID: "a1", Name: "n1", What: "ready"},
		}})
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for filter, want := range map[string]string{
		"":                              "container start t1 blog_web.1\nservice update s1 blog_web\nsecret create f1 key\nnode update a1 n1\n",
		"type=task":                     "container start t1 blog_web.1\n",
		"type=container event=start":    "container start t1 blog_web.1\n",
		"event=created":                 "secret create f1 key\n",
		"service=blog_web":              "container start t1 blog_web.1\nservice update s1 blog_web\n",
		"service=blog_web type=service": "service update s1 blog_web\n",
		"node=n1":                       "container start t1 blog_web.1\nnode update a1 n1\n",
		"secret=f1 secret=other":        "secret create f1 key\n",
		"stack=shop":                    "",
	} {
		args := []string{"--host", host, "events", "--since", "2026-01-31T15:00", "--until", "2026-01-31 16:00:00", "--format", "{{.Type}} {{.Action}} {{.Actor.ID}} {{.Actor.Attributes.name}}"}
		for _, f := range strings.Fields(filter) {
			args = append(args, "--filter", f)
		}
		out, err := orch.Output(args...)
		if diff := cmp.Diff(want, out); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", filter, err, diff)
		}
	}
}

// The filters decide how much of the audit trail is asked for. A record that the next leader sends again is shown once.
func TestEventsShowTheAuditTrail(t *testing.T) {
	for filters, want := range map[string]api.AuditScope{
		"": api.AuditAccess, "type=audit": api.AuditAll, "user=alice": api.AuditAll, "user=alice type=service": "", "stack=shop": "",
	} {
		if got := auditScope(strings.Fields(filters)); got != want {
			t.Errorf("the filters %q ask for the scope %q, want %q", filters, got, want)
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	began := time.Date(2026, 1, 31, 15, 0, 0, 0, time.UTC)
	added := api.ClusterEvent{At: began.Add(time.Second), Kind: api.KindAudit, ID: "1", Name: "AddUser", What: "done"}
	removed := api.ClusterEvent{At: began.Add(2 * time.Second), Kind: api.KindAudit, ID: "2", Name: "RemoveUser", What: "done"}
	var asked []time.Time
	mux := rpc.NewMux()
	rpc.ServeStream(mux, api.CallEvents, func(_ context.Context, req *api.EventsRequest, send func(*api.Events) error) error {
		asked = append(asked, req.AuditSince)
		switch len(asked) {
		case 1:
			if err := send(&api.Events{Index: 7, Audited: began}); err != nil {
				return err
			}
			return send(&api.Events{Index: 7, Audited: added.At, Events: []api.ClusterEvent{added}})
		case 2:
			return send(&api.Events{Index: 7, Audited: began.Add(time.Hour), Events: []api.ClusterEvent{added, removed}})
		}
		interrupt()
		return nil
	})
	var out bytes.Buffer
	cmd := orch.Root()
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	cmd.SetArgs([]string{"--host", "unix://" + clitest.ServeLocal(t, mux), "events", "--filter", "type=audit", "--format", "{{.name}} {{.Action}}"})
	if err := cmd.ExecuteContext(ctx); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff("AddUser done\nRemoveUser done\n", out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]time.Time{{}, began, began.Add(time.Hour - trailOverlap)}, asked); diff != "" {
		t.Errorf("asked for the records since (-want +got):\n%s", diff)
	}
}
