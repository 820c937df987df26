package feature

import (
	"context"

	"github.com/orch-dev/orch/pkg/plan/passwords"
	"github.com/orch-dev/orch/pkg/rpc"
)

// HidePasswords returns the context for a call of a viewer or of the web UI. Its responses have no passwords.
func HidePasswords(ctx context.Context, m *Manager) context.Context {
	return rpc.WithGuard(ctx, passwordGuard{m})
}

type passwordGuard struct{ manager *Manager }

func (passwordGuard) Request(context.Context, any) error { return nil }

func (g passwordGuard) Response(res any) { passwords.HideIn(res, g.manager.Replica.LastKnown()) }
