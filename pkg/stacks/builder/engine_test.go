package builder

import (
	"context"
	"net"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// Without a code of its own, the error would arrive as unavailable. The command line takes that for a lost
// connection, and builds again.
func TestStoppedEngineIsARefusal(t *testing.T) {
	cfg := Config{DialEngine: func(context.Context) (net.Conn, error) { return nil, api.ErrRuntimeUnavailable }}
	if err := cfg.serve(t.Context(), nil, nil); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("got %v, with the code %s", err, api.CodeOf(err))
	}
}
