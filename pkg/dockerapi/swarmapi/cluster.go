package swarmapi

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Settings of Swarm that are fixed in orch.
const (
	clusterName   = "default"
	electionTicks = 10 // heartbeats of the leader in an election timeout
	// leaseBeats converts Swarm's heartbeat period to a lease: a node is down after so many periods.
	leaseBeats = 3
)

// foundedAt returns when the oldest node has joined.
func foundedAt(snap *api.Snapshot) (first time.Time) {
	for _, n := range snap.Nodes {
		first = feature.Sooner(first, n.JoinedAt)
	}
	return first
}

func tlsInfo(c *api.Cluster) (info swarm.TLSInfo) {
	for _, root := range c.Roots() {
		info.TrustRoot += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root}))
	}
	if issuer, err := x509.ParseCertificate(c.Issuer().Certificate); err == nil {
		info.CertIssuerSubject, info.CertIssuerPublicKey = issuer.RawSubject, issuer.RawSubjectPublicKeyInfo
	}
	return info
}

func clusterSpec(c *api.Cluster) swarm.Spec {
	spec := swarm.Spec{
		Annotations:      swarm.Annotations{Name: clusterName, Labels: map[string]string{}},
		Orchestration:    swarm.OrchestrationConfig{TaskHistoryRetentionLimit: new(int64(api.KeptTasks))},
		Raft:             swarm.RaftConfig{KeepOldSnapshots: new(uint64(0)), ElectionTick: electionTicks, HeartbeatTick: 1},
		Dispatcher:       swarm.DispatcherConfig{HeartbeatPeriod: (c.LeaseTimeout / leaseBeats).Round(time.Millisecond)},
		CAConfig:         swarm.CAConfig{NodeCertExpiry: c.CertificateLife},
		EncryptionConfig: swarm.EncryptionConfig{AutoLockManagers: c.UnlockKey != nil},
	}
	if ca := c.Issuer().External; ca != nil {
		spec.CAConfig.ExternalCAs = []*swarm.ExternalCA{{Protocol: swarm.ExternalCAProtocolCFSSL, URL: ca.URL}}
	}
	return spec
}

func clusterInfo(snap *api.Snapshot) swarm.ClusterInfo {
	c, founded := snap.Cluster, foundedAt(snap)
	return swarm.ClusterInfo{
		ID: c.ID, Meta: swarm.Meta{Version: swarm.Version{Index: uint64(c.Meta.Modified)}, CreatedAt: founded, UpdatedAt: founded},
		Spec: clusterSpec(c), TLSInfo: tlsInfo(c), RootRotationInProgress: c.Rotation != nil,
		DefaultAddrPool: []netip.Prefix{pool(snap)}, SubnetSize: uint32(pool(snap).Bits()), DataPathPort: uint32(cmp.Or(c.VXLANPort, api.OverlayPort)),
	}
}

// Info returns this manager's part of /info.
func (s *Server) Info() (swarm.Info, error) {
	snap, err := s.State()
	if err != nil {
		return swarm.Info{}, err
	}
	info := swarm.Info{
		NodeID: string(s.m.Node), LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true,
		Nodes: len(snap.Nodes), Cluster: new(clusterInfo(snap)),
	}
	if self := snap.Nodes[s.m.Node]; self != nil {
		info.NodeAddr = self.Addr.String()
	}
	for _, n := range snap.Managers() {
		info.Managers++
		info.RemoteManagers = append(info.RemoteManagers, swarm.Peer{NodeID: string(n.ID), Addr: n.APIAddr()})
	}
	return info, nil
}

func (s *Server) inspectCluster(snap *api.Snapshot, r *http.Request) (*swarm.Swarm, error) {
	tokens, err := rpc.Do(rpc.WithRead(r.Context(), api.ReadStale), s.client, api.CallJoinTokens, &api.Empty{})
	if err != nil {
		return nil, err
	}
	return &swarm.Swarm{ClusterInfo: clusterInfo(snap), JoinTokens: swarm.JoinTokens{Worker: tokens.Worker, Manager: tokens.Manager}}, nil
}

func (s *Server) unlockKey(snap *api.Snapshot, r *http.Request) (res swarm.UnlockKeyResponse, _ error) {
	if snap.Cluster.UnlockKey == nil {
		return res, nil
	}
	key, err := rpc.Do(r.Context(), s.client, api.CallUnlockKey, &api.UnlockKeyRequest{})
	if err != nil {
		return res, err
	}
	return swarm.UnlockKeyResponse{UnlockKey: key.Key}, nil
}

// updateCluster calls the procedures of `orch cluster update`, `orch join-token` and `orch unlock-key`.
func (s *Server) updateCluster(w http.ResponseWriter, r *http.Request) error {
	var spec swarm.Spec
	_, version, err := decodeUpdate(w, r, &spec)
	if err != nil {
		return err
	}
	snap, err := s.State()
	if err != nil {
		return err
	}
	req, err := clusterUpdate(snap.Cluster, &spec)
	if err := cmp.Or(err, checkVersion(snap.Cluster.Meta.Modified, version)); err != nil {
		return err
	}
	ctx := r.Context()
	if req != (api.UpdateClusterRequest{}) {
		err = changeCluster(ctx, s, api.CallUpdateCluster, &req)
	}
	if err == nil && dialect.Flag(r, "rotateWorkerToken") {
		err = changeCluster(ctx, s, api.CallRotateToken, &api.RotateTokenRequest{Role: api.RoleWorker})
	}
	if err == nil && dialect.Flag(r, "rotateManagerToken") {
		err = changeCluster(ctx, s, api.CallRotateToken, &api.RotateTokenRequest{Role: api.RoleManager})
	}
	if err == nil && dialect.Flag(r, "rotateManagerUnlockKey") && spec.EncryptionConfig.AutoLockManagers {
		err = changeCluster(ctx, s, api.CallUnlockKey, &api.UnlockKeyRequest{Rotate: true})
	}
	return err
}

// changeCluster calls a procedure that changes a setting or a key, and returns when this manager has the result.
func changeCluster[Req, Res any](ctx context.Context, s *Server, call api.UnaryCall[Req, Res], req *Req) error {
	before := s.m.Replica.Snapshot().Cluster
	if _, err := rpc.Do(ctx, s.client, call, req); err != nil {
		return err
	}
	s.awaitState(ctx, func(snap *api.Snapshot) bool {
		c := snap.Cluster
		return c.WorkerToken != before.WorkerToken || c.ManagerToken != before.ManagerToken || !slices.Equal(c.UnlockKey, before.UnlockKey) ||
			c.LeaseTimeout != before.LeaseTimeout || c.CertificateLife != before.CertificateLife
	})
	return nil
}

// clusterUpdate returns the request that gives the cluster a spec. Settings that the spec leaves out stay.
func clusterUpdate(c *api.Cluster, spec *swarm.Spec) (req api.UpdateClusterRequest, _ error) {
	has := clusterSpec(c)
	if differs(spec.Dispatcher.HeartbeatPeriod, has.Dispatcher.HeartbeatPeriod) {
		req.Lease = new(leaseBeats * spec.Dispatcher.HeartbeatPeriod)
	}
	if differs(spec.CAConfig.NodeCertExpiry, has.CAConfig.NodeCertExpiry) {
		req.CertificateLife = &spec.CAConfig.NodeCertExpiry
	}
	if spec.EncryptionConfig != has.EncryptionConfig {
		req.Autolock = &spec.EncryptionConfig.AutoLockManagers
	}
	var refusals []string
	refuse := func(changes bool, field, why string) {
		if changes {
			refusals = append(refusals, fmt.Sprintf("orch does not support a change of %s: %s", field, why))
		}
	}
	const fixed, useCA = "it is fixed", "see `orch ca --help`"
	raft, ca, history := spec.Raft, spec.CAConfig, spec.Orchestration.TaskHistoryRetentionLimit
	refuse(differs(spec.Name, has.Name), "Name", fixed)
	refuse(len(spec.Labels) > 0, "Labels", "a cluster has no labels")
	refuse(history != nil && *history != api.KeptTasks, "Orchestration.TaskHistoryRetentionLimit", fixed)
	refuse(raft.SnapshotInterval != 0, "Raft.SnapshotInterval", fixed)
	refuse(raft.KeepOldSnapshots != nil && *raft.KeepOldSnapshots != 0, "Raft.KeepOldSnapshots", fixed)
	refuse(raft.LogEntriesForSlowFollowers != 0, "Raft.LogEntriesForSlowFollowers", fixed)
	refuse(differs(raft.ElectionTick, has.Raft.ElectionTick), "Raft.ElectionTick", "use `orch cluster update --election-timeout`")
	refuse(differs(raft.HeartbeatTick, has.Raft.HeartbeatTick), "Raft.HeartbeatTick", "use `orch cluster update --election-timeout`")
	refuse(len(ca.ExternalCAs) > 0 && !slices.EqualFunc(ca.ExternalCAs, has.CAConfig.ExternalCAs, func(a, b *swarm.ExternalCA) bool {
		return a != nil && a.URL == b.URL
	}), "CAConfig.ExternalCAs", useCA)
	refuse(ca.SigningCACert != "" || ca.SigningCAKey != "", "CAConfig.SigningCACert and SigningCAKey", useCA)
	refuse(ca.ForceRotate != 0, "CAConfig.ForceRotate", useCA)
	refuse(spec.TaskDefaults.LogDriver != nil && spec.TaskDefaults.LogDriver.Name != "", "TaskDefaults.LogDriver", "set the log driver of each engine or service")
	return req, api.Refuse(api.CodeInvalid, refusals)
}

// differs reports whether a setting is given, and is not the present one.
func differs[T comparable](given, present T) bool {
	var none T
	return given != none && given != present
}
