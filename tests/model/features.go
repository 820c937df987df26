package model

import (
	"net/netip"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/addresses/addresshooks"
	"github.com/orch-dev/orch/pkg/net/encryption"
	"github.com/orch-dev/orch/pkg/net/netrules"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/operate/risks"
	"github.com/orch-dev/orch/pkg/operate/webui"
	"github.com/orch-dev/orch/pkg/stacks/deployers"
	"github.com/orch-dev/orch/pkg/stacks/errorrate"
	"github.com/orch-dev/orch/pkg/stacks/jobs"
	"github.com/orch-dev/orch/pkg/stacks/releases"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
)

// listFeatures returns the features of pkg/node/features.go, in their order.
func (d *daemon) listFeatures() feature.List {
	door := frontdoor.New(frontdoor.Config{Stats: func() map[api.TaskID]api.DoorStats { return nil }})
	door.RunLeader = nil // it would order certificates from a real authority
	page := webui.New(webui.Config{})
	page.RunManager = nil // it would listen on a real port
	forecaster := d.newForecaster()
	return feature.List{
		deployers.New(),
		d.volumeFeature(),
		mirrors.New(d.keeper),
		backups.New(d.backupsConfig()),
		door,
		netrules.New(netrules.Config{Ledger: &netrules.Ledger{
			Take: func() (map[api.SeenCall]api.Refusals, error) { return nil, nil }, View: d.agent.View, Now: d.clock.Now, Log: d.log,
		}}),
		encryption.New(),
		jobs.New(),
		errorrate.New(errorrate.Config{
			Responses:   d.responses,
			Connections: func() (map[netip.Addr]api.Connections, error) { return nil, nil },
		}),
		addresses.New(d.addresses),
		addresshooks.New(addresshooks.Config{Addresses: addresses.List, Holders: d.addresses.Holders, Alive: d.gossip.Alive}),
		d.notifications(),
		d.imageFeature(),
		page,
		d.openSocket(),
		risks.New(forecaster),
		reboots.New(d.shutdown, forecaster.Input),
		releases.New(),
	}
}
