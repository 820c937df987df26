package node

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/released"
)

// otherManager answers as a manager with this info.
type otherManager struct{ info api.NodeInfo }

func (m otherManager) RoundTrip(r *http.Request) (*http.Response, error) {
	mux, w := rpc.NewMux(), httptest.NewRecorder()
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{Node: api.Node{Hostname: "n2", Info: m.info}}, nil
	})
	mux.ServeHTTP(withDeadline{w}, r)
	return w.Result(), nil
}

// withDeadline accepts the limit that a handler sets for the body of its request.
type withDeadline struct{ http.ResponseWriter }

func (withDeadline) SetReadDeadline(time.Time) error { return nil }

func TestManagerStartsBesideOtherReleases(t *testing.T) {
	for name, tt := range map[string]struct {
		commit           string
		answers, refuses bool
	}{
		"0.6.0":        {released.Last, true, false},
		"0.5":          {released.Version05, true, true},
		"0.5, stopped": {released.Version05, false, false},
	} {
		other := otherManager{released.NodeInfo(t, tt.commit)}
		b := &base{peers: rpc.NewPoolOver(func(string, string) http.RoundTripper { return other })}
		err := b.checkOtherManagers(t.Context(), []api.SurveyedManager{{Addr: "192.0.2.2:2377", Answers: tt.answers}})
		if errors.As(err, new(oldManagers)) != tt.refuses {
			t.Errorf("beside %s: %v", name, err)
		}
		if err != nil && !strings.Contains(err.Error(), "stop the daemon on all nodes") {
			t.Errorf("the refusal lacks the step: %v", err)
		}
	}
}
