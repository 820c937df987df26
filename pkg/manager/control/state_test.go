package control

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/control/internal/fixture"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/addresses/addresshooks"
	"github.com/orch-dev/orch/pkg/net/netrules"
	"github.com/orch-dev/orch/pkg/operate/notify"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/operate/risks"
	"github.com/orch-dev/orch/pkg/operate/webui"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/stacks/builder"
	"github.com/orch-dev/orch/pkg/stacks/deployers"
	"github.com/orch-dev/orch/pkg/stacks/errorrate"
	"github.com/orch-dev/orch/pkg/stacks/imagegc"
	"github.com/orch-dev/orch/pkg/stacks/jobs"
	"github.com/orch-dev/orch/pkg/stacks/releases"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

var comparable = cmpopts.EquateComparable(netip.Addr{})

// planDeploy returns the changes of a deploy.
func planDeploy(snap *api.Snapshot, req *api.DeployRequest, newID func() string, now time.Time) ([]api.Change, error) {
	plan, err := change.Make(change.Input{Snapshot: snap, Now: now, NewID: newID, Checks: features().Checks(), Steps: features().Steps()}, change.Deploy{DeployRequest: req})
	if err != nil {
		return nil, err
	}
	return plan.Changes, nil
}

// routed returns a service with HTTP routes for HOST/PATH, or FROM>HOST for a redirect.
func routed(name string, routes ...string) api.ServiceSpec {
	s := spec(name)
	for _, text := range routes {
		from, to, redirects := strings.Cut(text, ">")
		route := api.HTTPRoute{Host: from, Port: 80}
		if redirects {
			route.Host, route.Redirect = to, []string{from}
		} else if i := strings.Index(text, "/"); i > 0 {
			route.Host, route.Path = text[:i], text[i:]
		}
		s.HTTP = append(s.HTTP, route)
	}
	return s
}

// features returns the features of a manager. Their parts for nodes do not run.
func features() feature.List {
	forecaster := &risks.Forecaster{Config: risks.Config{
		Addresses: addresses.NewKeeper(addresses.Config{}).Entries, Stores: backups.Locator{}.Stores, OfferMirrors: mirrors.Offer, FailingBackups: backups.FailingOnMirrors, Targets: notify.HasTargets,
	}}
	return feature.List{deployers.New(), addresses.New(addresses.NewKeeper(addresses.Config{})), addresshooks.New(addresshooks.Config{}), volumes.New(volumes.Config{}), mirrors.New(mirrors.NewKeeper(mirrors.Config{})), backups.New(backups.Config{}), builder.New(builder.Config{}), frontdoor.New(frontdoor.Config{}), imagegc.New(imagegc.Config{Releases: releases.List}), jobs.New(), netrules.New(netrules.Config{}), errorrate.New(errorrate.Config{}), notify.New(notify.Config{}), webui.New(webui.Config{}), dockerapi.New(dockerapi.NewServer(dockerapi.Config{})), risks.New(forecaster), reboots.New(&reboots.Machine{}, forecaster.Input), releases.New()}
}

// callLocally calls a procedure as the user of the manager's socket.
func callLocally[Req, Res any](ctx context.Context, s *Server, call api.UnaryCall[Req, Res], req *Req) (*Res, error) {
	return rpc.Do(rpc.WithCaller(ctx, rpc.Caller{Local: true}), rpc.NewHandlerClient(s.mux), call, req)
}

var spec, state, ids, t0 = fixture.Spec, fixture.State, fixture.IDs, fixture.T0
