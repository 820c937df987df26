package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A daemon ignores the fields that it does not know. So the command line finds out who will answer, before it asks for
// a change. Call does that by itself.

// checkCall refuses a request that the daemon or the leader is too old for.
func checkCall[Req any](ctx context.Context, c *Daemon, procedure string, req *Req) error {
	row, hasAdditions := api.Procedures[procedure], len(api.AdditionsIn(req)) > 0
	switch {
	case row.Effect != api.Writes && !hasAdditions:
		return nil
	case row.By == api.ByNode, row.By == api.ByManager && !hasAdditions: // these work without a leader
		return CheckDaemon(ctx, c, req)
	}
	return CheckCluster(ctx, c, req)
}

// CheckDaemon refuses a daemon that is too old for this program, or for the flags in a request. If it does not answer,
// that request will fail with a better message.
func CheckDaemon[Req any](ctx context.Context, c *Daemon, req *Req) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	if info, err := rpc.Do(rpc.WithRead(ctx, api.ReadLeased), client, api.CallInfo, &api.Empty{}); err == nil {
		speaks := info.Node.Info.Speaks()
		return cmp.Or(
			api.CheckPeer("the daemon", speaks, "use the command line of its version, or install "+api.ThisRelease+" and restart the daemon"),
			api.ClusterProtocol{Lowest: speaks, Behind: []string{info.Node.Hostname}}.Allows(api.AdditionsIn(req)),
		)
	}
	return nil
}

// CheckCluster refuses a cluster that is too old for this program, or for the keys and flags in a request.
func CheckCluster[Req any](ctx context.Context, c *Daemon, req *Req) error {
	if c.protocol == nil {
		client, err := c.Client()
		if err != nil {
			return err
		}
		if c.protocol, err = askProtocol(ctx, client); err != nil {
			return err
		}
	}
	if err := c.protocol.Allows(api.AdditionsIn(req)); err != nil {
		return fmt.Errorf("nothing was changed:\n%w", err)
	}
	return nil
}

// askProtocol returns what the cluster's nodes understand. It refuses a leader that is too old.
func askProtocol(ctx context.Context, client *rpc.Client) (*api.ClusterProtocol, error) {
	ctx = rpc.WithRead(ctx, api.ReadLeased) // --stale and --consistent are for the command's own reads
	stated, err := rpc.Do(ctx, client, api.CallLeader, &api.Empty{})
	switch {
	case err == nil && stated.Lowest != 0:
		return stated, nil
	case err != nil && !isUnknownCall(err):
		return nil, err
	}
	info, err := rpc.Do(ctx, client, api.CallInfo, &api.Empty{})
	switch {
	case isUnknownCall(err): // the caller's request will fail with a better message
	case err != nil:
		return nil, err
	default:
		if err := api.CheckPeer("the cluster", info.LeaderSpeaks(), api.UpgradeOldCluster); err != nil {
			return nil, fmt.Errorf("%w. See %s", err, manual.FromOlder)
		}
	}
	return &api.ClusterProtocol{Lowest: api.OldestProtocol}, nil
}

// isUnknownCall reports whether a daemon may not know a procedure. Its API port denies users such a call.
func isUnknownCall(err error) bool {
	return errors.Is(err, rpc.ErrUnknownProcedure) || api.CodeOf(err) == api.CodeDenied
}
