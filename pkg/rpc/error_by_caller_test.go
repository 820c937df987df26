package rpc

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

func TestErrorByCaller(t *testing.T) {
	failure := &ErrorByCaller{
		Operator: api.Errorf(api.CodeDenied, "for the operator"),
		User:     api.Errorf(api.CodeConflict, "for users"),
		Node:     api.Errorf(api.CodeInvalid, "for nodes"),
	}
	direct, inOwnName, stream := pingCall(api.CallNodes.Path), pingCall(api.CallStacks.Path), pingStream(api.CallEvents.Path)
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		Serve(m, direct, func(context.Context, *ping) (*ping, error) { return nil, failure })
		Serve(m, inOwnName, func(ctx context.Context, p *ping) (*ping, error) { // as a manager does for `orch exec`
			return Do(WithCaller(ctx, Caller{Local: true}), NewHandlerClient(m), direct, p)
		})
		ServeStream(m, stream, func(context.Context, *ping, func(*ping) error) error { return failure })
	})
	wait.Poll(deadline(t), time.Millisecond, func() bool {
		_, err := call(t, NewLocalClient(n.socket), api.CallInit.Path)
		return err == nil
	})
	for name, tt := range map[string]struct {
		client *Client
		want   error
	}{
		"operator": {NewLocalClient(n.socket), failure.Operator},
		"visitor":  {NewVisitorClient(n.socket), failure.Node},
		"user":     {NewUserClient(c.issue(t, api.RoleUser, time.Now()), []string{n.addr}).Client, failure.User},
		"node":     {NewPool(c.node(t, api.RoleManager)).Manager(n.addr), failure.Node},
	} {
		_, ofCall := Do(deadline(t), tt.client, direct, &ping{})
		_, ofInnerCall := Do(deadline(t), tt.client, inOwnName, &ping{})
		ofStream := Follow(deadline(t), tt.client, stream, &ping{}, func(*ping) error { return nil })
		for kind, err := range map[string]error{"call": ofCall, "inner call": ofInnerCall, "stream": ofStream} {
			if fmt.Sprint(err) != tt.want.Error() || api.CodeOf(err) != api.CodeOf(tt.want) {
				t.Errorf("%s of the %s: %v (%s), want %v", kind, name, err, api.CodeOf(err), tt.want)
			}
		}
		tt.client.Close()
	}
}
