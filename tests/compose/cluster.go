package main

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/net/addresses/addresshooks"
	"github.com/orch-dev/orch/pkg/net/netrules"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/stacks/errorrate"
	"github.com/orch-dev/orch/pkg/stacks/jobs"
	"github.com/orch-dev/orch/pkg/stacks/releases"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// cluster is the state of up to three managers, with the real planners. No node runs, so none answers a survey: there is no
// firewall, and no external volume is looked for.
type cluster struct {
	in change.Input
}

// newCluster returns a cluster whose nodes have the addresses after subnet's own.
func newCluster(subnet netip.Addr, nodes int) *cluster {
	features := feature.List{ // those of pkg/node/features.go that judge a deploy, in their order
		volumes.New(volumes.Config{}), mirrors.New(nil), backups.New(backups.Config{}), frontdoor.New(frontdoor.Config{}),
		netrules.New(netrules.Config{}), jobs.New(), errorrate.New(errorrate.Config{}), addresshooks.New(addresshooks.Config{}), releases.New(),
	}
	ids := 0
	newID := func() string {
		ids++
		return fmt.Sprintf("id%06d", ids)
	}
	c := &cluster{change.Input{
		Snapshot: store.New().Snapshot(), Now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), NewID: newID,
		Checks: features.Checks(), Steps: features.Steps(),
	}}
	c.commit(api.Change{Cluster: &api.Cluster{ID: "cluster", Pool: api.DefaultPool}})
	addr := subnet
	for _, name := range []string{"n1", "n2", "n3"}[:nodes] {
		addr = addr.Next()
		c.commit(api.Change{Node: &api.Node{
			ID: api.NodeID(name), Hostname: name, Addr: addr, Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
			Info: api.NodeInfo{
				OS: "linux", Arch: "amd64", EngineVersion: "28", CPUs: 16, MemoryBytes: 64 << 30,
				Protocol: api.ThisProtocol, Encryption: &api.Encryption{},
			},
		}})
	}
	return c
}

func (c *cluster) commit(changes ...api.Change) { c.in.Snapshot = store.After(c.in.Snapshot, changes) }

// storeRecords are those of pkg/storage/backups. A plan only asks whether a store exists.
var storeRecords = api.RecordKind[struct{}]{Name: "backup store"}

// provide creates what a user creates before the first deploy: external networks, secrets and configs, and the store
// and the lists of the guides.
func (c *cluster) provide(req *api.DeployRequest) error {
	for _, n := range req.Networks {
		if !n.External {
			continue
		}
		if _, err := c.apply(change.CreateNetwork{Spec: api.NetworkSpec{Name: n.Name}}); err != nil {
			return err
		}
	}
	for _, f := range req.Files {
		if f.External {
			f.Data = []byte("made up")
			c.commit(api.Change{File: change.NewFile(f, "", c.in.NewID, c.in.Now)})
		}
	}
	for _, name := range []string{"office", "cloudflare"} {
		list, err := network.ListRecords.Put(c.in.Snapshot, name, &network.AddressList{})
		if err != nil {
			return err
		}
		c.commit(list...)
	}
	offsite, err := storeRecords.Put(c.in.Snapshot, "offsite", &struct{}{})
	c.commit(offsite...)
	return err
}

// apply plans an edit, accepts its lapses, and lets all tasks start.
func (c *cluster) apply(edit change.Edit) (*change.Plan, error) {
	plan, err := change.Make(c.in, edit)
	if err != nil {
		return nil, err
	}
	future := change.Foresee(c.in, plan.Changes, nil)
	if future.Partial {
		return nil, errors.New("the cluster does not come to rest")
	}
	c.in = future.Input
	return plan, nil
}
