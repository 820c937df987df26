package settings

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// ClusterSettings returns the cluster's settings, and the nodes that do not use them yet.
func (s *Server) ClusterSettings(context.Context, *api.Empty) (*api.ClusterSettings, error) {
	snap := s.Replica.Snapshot()
	c := snap.Cluster
	if c == nil {
		return nil, feature.NoState()
	}
	settings := &api.ClusterSettings{
		ID: c.ID, Name: snap.ClusterName(), Pool: c.Pool, VXLANPort: cmp.Or(c.VXLANPort, api.OverlayPort), Lease: c.LeaseTimeout, ElectionTimeout: c.Election(), CertificateLife: c.CertificateLife,
		Authority: c.Issuer().ID(), Autolock: c.UnlockKey != nil, Nodes: len(snap.Nodes), Managers: len(snap.Managers()),
		Return: c.Return.Or(""), GossipKeySince: c.GossipKeySince, GossipKeyLife: c.GossipLife(), Gossip: c.GossipStep(),
		Retiming: hostnames(leader.Retiming(snap)), MetricsAllow: c.MetricsAllow, Encryption: network.PairEncryptionOf(snap).Mode,
	}
	if held := network.PairObstacle(snap); held != nil {
		settings.EncryptionWaits = held.String()
	}
	if c.HTTP != nil {
		settings.HTTP = *c.HTTP
		for _, id := range c.HTTP.TrustedServices {
			if svc := snap.Services[id]; svc != nil {
				settings.TrustedServices = append(settings.TrustedServices, svc.Spec.Name)
			}
		}
	}
	if c.UI != nil {
		settings.UIPort = c.UI.Port
	}
	if external := c.Issuer().External; external != nil {
		settings.External = external.URL
	}
	if settings.Gossip != "" {
		settings.Rekeying = hostnames(leader.Rekeying(snap))
	}
	return settings, nil
}

func hostnames(nodes []*api.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Hostname)
	}
	return names
}

// UpdateCluster changes the cluster's settings.
func (s *Server) UpdateCluster(ctx context.Context, req *api.UpdateClusterRequest) (*api.UpdateClusterResponse, error) {
	if *req == (api.UpdateClusterRequest{}) {
		return nil, api.Errorf(api.CodeInvalid, "say what to change of the cluster: see `orch cluster update --help`")
	}
	settings, err := s.Features.Configure(ctx, s.Manager, req)
	if err != nil {
		return nil, err
	}
	write := feature.ClusterWrite(ctx, func(snap *api.Snapshot, next *api.Cluster) (*clusterUpdate, error) {
		if external := next.Issuer().External; external != nil && req.CertificateLife != nil {
			return nil, api.Errorf(api.CodeConflict, "the external CA at %s decides how long certificates are valid: change it there", external.URL)
		}
		u := &clusterUpdate{Locked: s.autolock(next, req.Autolock)}
		setCluster(next, req)
		for _, setting := range settings {
			warnings, err := setting(snap, next)
			if err != nil {
				return nil, err
			}
			u.Warnings = append(u.Warnings, warnings...)
		}
		return u, next.ValidateSettings()
	})
	updated, err := feature.Remember(ctx, s.Manager, withName(ctx, withEncryption(write, req.Encryption), req.Name))
	if err != nil {
		return nil, err
	}
	c, res := s.Replica.Snapshot().Cluster, &api.UpdateClusterResponse{Warnings: updated.Warnings}
	if updated.Locked && c.UnlockKey != nil {
		res.UnlockKey = seal.UnlockKey(c.UnlockKey).Text()
	}
	s.Log.Info("cluster settings updated", "election timeout", c.Election(), "lease", c.LeaseTimeout,
		"certificate life", c.CertificateLife, "gossip key life", c.GossipLife(), "autolock", c.UnlockKey != nil, "return", c.Return.Or(""))
	if req.ElectionTimeout != nil {
		res.Warnings = append(res.Warnings, s.slowDisks(ctx, c.Election(), c.LeaseTimeout)...)
	}
	return res, nil
}

// withEncryption adds the mode of encryption to a write, if a request names one. The mode is no part of the cluster object.
func withEncryption(write feature.Write[clusterUpdate], mode *api.EncryptionMode) feature.Write[clusterUpdate] {
	return func(snap *api.Snapshot) ([]api.Change, *clusterUpdate, error) {
		changes, update, err := write(snap)
		if err != nil || mode == nil {
			return changes, update, err
		}
		record, err := network.SetPairMode(snap, *mode)
		return append(changes, record...), update, err
	}
}

// withName is withEncryption for the cluster's name.
func withName(ctx context.Context, write feature.Write[clusterUpdate], name *string) feature.Write[clusterUpdate] {
	return func(snap *api.Snapshot) ([]api.Change, *clusterUpdate, error) {
		changes, update, err := write(snap)
		if err != nil || name == nil {
			return changes, update, err
		}
		record, err := snap.PlanClusterName(*name)
		return append(changes, record...), update, cmp.Or(err, feature.MayWrite(ctx, snap))
	}
}

// clusterUpdate is the result of UpdateCluster, without the key.
type clusterUpdate struct {
	Locked   bool     `json:"locked,omitempty"` // the update has made an unlock key
	Warnings []string `json:"warnings,omitempty"`
}

// autolock adds or removes the unlock key, and reports whether it has added one.
func (s *Server) autolock(c *api.Cluster, on *bool) (added bool) {
	switch {
	case on == nil || *on == (c.UnlockKey != nil):
		return false
	case *on:
		c.UnlockKey = seal.NewUnlockKey(s.Rand)
	default:
		c.UnlockKey = nil
	}
	return *on
}

// setCluster applies the settings that a request names.
func setCluster(c *api.Cluster, req *api.UpdateClusterRequest) {
	set(&c.ElectionTimeout, req.ElectionTimeout)
	set(&c.CertificateLife, req.CertificateLife)
	set(&c.GossipKeyLife, req.GossipKeyLife)
	set(&c.Return, req.Return)
	set(&c.MetricsAllow, req.MetricsAllow)
	if req.Lease != nil {
		// Nodes may rely on the previous, longer lease until it has expired.
		c.LongLease = max(c.LeaseTimeout, c.LongLease)
		if c.LeaseTimeout = *req.Lease; c.LongLease <= c.LeaseTimeout {
			c.LongLease = 0
		}
	}
}

// diskTimeout limits the wait for a manager that measures its disk.
const diskTimeout = 8 * time.Second

// slowDisks asks the managers for their disks' speed. It warns about disks that are too slow
// for an election timeout.
func (s *Server) slowDisks(ctx context.Context, timeout, lease time.Duration) (warnings []string) {
	for _, a := range feature.AskNodes(ctx, s.Manager, api.CallDisk, s.Replica.Snapshot().Managers(), &api.Empty{}, diskTimeout).Nodes {
		if a.Answer == nil {
			warnings = append(warnings, fmt.Sprintf("%s: cannot check whether its disk is fast enough: it %s", a.Hostname, a.Error))
		} else if w := api.DiskWarningWithLease(a.Hostname, a.Answer.Write, timeout, lease); w != "" {
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// RotateGossipKey starts to replace the gossip key. The leader's loop and the nodes do the
// rest.
func (s *Server) RotateGossipKey(ctx context.Context, _ *api.Empty) (*api.Empty, error) {
	_, err := feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.Empty, error) {
		if snap.Cluster.GossipStep() != "" {
			return nil, nil, api.Errorf(api.CodeConflict, "the gossip key is already being replaced: `orch cluster inspect` shows the progress")
		}
		return leader.BeginGossipKey(snap, api.NewGossipKey(s.Rand), s.Timestamp()), &api.Empty{}, nil
	})
	return &api.Empty{}, err
}

// UnlockKey returns the key that managers need after a restart, or replaces it.
func (s *Server) UnlockKey(ctx context.Context, req *api.UnlockKeyRequest) (*api.UnlockKey, error) {
	err := s.ChangeCluster(ctx, func(_ *api.Snapshot, next *api.Cluster) error {
		if req.Rotate && next.UnlockKey != nil {
			next.UnlockKey = seal.NewUnlockKey(s.Rand)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	key := seal.UnlockKey(s.Replica.Snapshot().Cluster.UnlockKey)
	if key == nil {
		return nil, api.Errorf(api.CodeConflict, "the managers of this cluster need no unlock key: `orch cluster update --autolock` enables it")
	}
	return &api.UnlockKey{Key: key.Text()}, nil
}

// set changes a field to a requested value, if there is one.
func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}
