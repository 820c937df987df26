package node

import (
	"context"
	"errors"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A node that cannot serve the cluster explains that as "REASON: ADVICE". The advice is for the node's operator, such as
// "run `orch leave --force` here". Remote callers get the reason with other advice.

// The advice for a user whose client has found no better manager.
const (
	tryAnotherManager = "try again later, or name another manager with `orch context update CONTEXT --manager HOST`"
	// A node that the others refuse has missed all later changes, so the user's access may be as old.
	tryAnotherOrRenew = "name another manager with `orch context update CONTEXT --manager HOST`. " +
		"If the cluster's CA was replaced, as after a break-in, ask an admin for new access (`orch user renew`)"
)

// cannotServe returns the operator's error with a version for each remote caller. Those versions say that nothing was
// done, so that clients go on to another manager.
func (b *base) cannotServe(operator error, adviceToUser string) error {
	reason, _, _ := strings.Cut(operator.Error(), ": ")
	return &rpc.ErrorByCaller{
		Operator: operator,
		User:     api.NotDone("%s says %q: %s", b.Hostname, reason, adviceToUser),
		Node:     api.NotDone("%s says %q: try again later, or see `orch info` on %[1]s", b.Hostname, reason),
	}
}

// userAtWorker refuses a user who has reached a demoted manager. The user's client goes on to another manager.
func (b *base) userAtWorker() error {
	return api.NotDone("node %s is a worker: name a manager with `orch context update CONTEXT --manager HOST`", b.Hostname)
}

// textFor returns an error's text for the caller of a procedure; "" for nil.
func textFor(ctx context.Context, err error) string { return errorText(rpc.ForCaller(ctx, err)) }

// explain returns the caller's version of "REASON: ADVICE"; "" stays "".
func (b *base) explain(ctx context.Context, why string) string {
	if why == "" {
		return ""
	}
	return textFor(ctx, b.cannotServe(errors.New(why), tryAnotherManager))
}
