package webpages

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestScaleShowsRefusalAndWarnings(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallScale, func(ctx context.Context, _ *api.ScaleRequest) (*api.ScaleResponse, error) {
		if !slices.Contains(api.ConsentIn(ctx).Accepted, "split:data") {
			return nil, api.NeedsAccept(api.Errorf(api.CodeConflict, "volume data is split"), []api.LapseID{"split:data"})
		}
		return &api.ScaleResponse{Warnings: []string{"db.2 cannot start"}}, nil
	})
	leader := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mux.ServeHTTP(w, r.WithContext(api.WithConsent(r.Context(), rpc.ConsentOf(r))))
	})
	session := NewLoopback(Visitor{Role: api.UserAdmin})
	handler := (&Server{Client: rpc.NewHandlerClient(leader), Sessions: session, Log: slog.New(slog.DiscardHandler)}).handler()
	for body, want := range map[string]message{
		"replicas=2":                     {Error: "volume data is split", Accept: "split:data"},
		"replicas=2&accept=split%3Adata": {Done: "db: scaled to 2 replicas", Warnings: []string{"db.2 cannot start"}},
	} {
		r, w := httptest.NewRequest("POST", "/api/services/db/scale", strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+session.Code)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		handler.ServeHTTP(w, r)
		var got message
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", body, diff)
		}
	}
}
