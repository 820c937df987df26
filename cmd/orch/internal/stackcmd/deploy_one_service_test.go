package stackcmd

import (
	"strings"
	"testing"
)

// `docker compose up -d web` has no counterpart. The refusal says that none is needed.
func TestDeployOfOneService(t *testing.T) {
	_, stderr, status := orch.Run(t, t.Context(), "deploy", "shop", "web")
	if status != 1 || !strings.Contains(stderr, "no services: it deploys the whole file, and unchanged services keep their tasks") {
		t.Errorf("status %d: %s", status, stderr)
	}
}
