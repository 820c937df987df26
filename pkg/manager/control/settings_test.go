package control

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestUpdateCluster(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	d := func(d time.Duration) *time.Duration { return &d }
	ret := func(r api.Return) *api.Return { return &r }
	for name, req := range map[string]api.UpdateClusterRequest{
		"nothing":                       {},
		"too short a timeout":           {ElectionTimeout: d(time.Millisecond)},
		"too long a timeout":            {ElectionTimeout: d(time.Hour)},
		"a timeout longer than a lease": {ElectionTimeout: d(3 * time.Second), Lease: d(4 * time.Second)},
		"too short a lease":             {Lease: d(time.Second)},
		"too short a certificate life":  {CertificateLife: d(time.Second)},
		"a name that no file can have":  {Name: new("My Cluster")},
		"a return that is none":         {Return: ret("nat")},
	} {
		before := s.Replica.Index()
		if _, err := s.Settings.UpdateCluster(ctx, &req); api.CodeOf(err) != api.CodeInvalid {
			t.Errorf("%s: %v", name, err)
		}
		if s.Replica.Index() != before {
			t.Errorf("%s: the state was changed", name)
		}
	}

	res := must(s.Settings.UpdateCluster(ctx, &api.UpdateClusterRequest{ElectionTimeout: d(time.Second), Lease: d(10 * time.Second), CertificateLife: d(time.Hour), Return: ret(api.ReturnDSR)}))
	if len(res.Warnings) != 1 || !strings.Contains(res.Warnings[0], "cannot check whether its disk is fast enough") { // the test site does not answer Disk
		t.Errorf("warnings: %q", res.Warnings)
	}
	c := s.Replica.Snapshot().Cluster
	if c.ElectionTimeout != time.Second || c.LeaseTimeout != 10*time.Second || c.CertificateLife != time.Hour || c.LongLease != time.Minute {
		t.Errorf("the state has %v, %v, %v, long lease %v", c.ElectionTimeout, c.LeaseTimeout, c.CertificateLife, c.LongLease)
	}
	settings := must(s.Settings.ClusterSettings(ctx, &api.Empty{}))
	if settings.ElectionTimeout != time.Second || settings.Lease != 10*time.Second || settings.CertificateLife != time.Hour || settings.Autolock || settings.Return != api.ReturnDSR {
		t.Errorf("shown: %+v", settings)
	}

	must(s.Settings.UpdateCluster(ctx, &api.UpdateClusterRequest{Name: new("production")}))
	if got := must(s.Settings.ClusterSettings(ctx, &api.Empty{})).Name; got != "production" {
		t.Errorf("the cluster's name is %q", got)
	}

	index := s.Replica.Index()
	must(s.Settings.UpdateCluster(ctx, &api.UpdateClusterRequest{Lease: d(10 * time.Second)}))
	if s.Replica.Index() != index {
		t.Error("an unchanged setting was written again")
	}
	must(s.Settings.UpdateCluster(ctx, &api.UpdateClusterRequest{Lease: d(2 * time.Minute)}))
	if c := s.Replica.Snapshot().Cluster; c.LongLease != 0 || c.ElectionTimeout != time.Second {
		t.Errorf("a longer lease: long lease %v, election timeout %v", c.LongLease, c.ElectionTimeout)
	}
}

func TestUpdateFrontDoor(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	accounts := []api.DNSAccount{{Zone: "example.com", Provider: "cloudflare", Secret: "dns"}}
	update := func(change api.HTTPChange) (*api.UpdateClusterResponse, error) {
		return s.Settings.UpdateCluster(ctx, &api.UpdateClusterRequest{HTTP: &change})
	}
	if _, err := update(api.HTTPChange{DNS: &accounts}); api.CodeOf(err) != api.CodeNotFound || !strings.Contains(err.Error(), "orch secret create dns FILE") {
		t.Errorf("a DNS account without its secret: %v", err)
	}
	must(s.Resources.CreateFile(ctx, &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassSecret, Name: "dns", Data: []byte(`{"AuthToken": "TOKEN"}`)}}))
	email, all := "ops@example.com", []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}
	if res := must(update(api.HTTPChange{DNS: &accounts, Email: &email, TrustedProxies: &all})); len(res.Warnings) != 1 {
		t.Errorf("everybody is trusted without a warning: %q", res.Warnings)
	}
	want := api.HTTPSettings{Email: email, TrustedProxies: all, DNS: accounts}
	if diff := cmp.Diff(want, must(s.Settings.ClusterSettings(ctx, &api.Empty{})).HTTP, cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if _, err := s.Resources.RemoveFile(ctx, &api.FileRequest{Class: api.ClassSecret, File: "dns"}); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("the secret of a DNS account can be removed: %v", err)
	}
}

// Setting an election timeout warns about managers whose disks are too slow for it.
func TestSlowDisks(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	slow := g.followers(t)[0]
	slow.write.Store(int64(20 * time.Millisecond))
	for timeout, want := range map[time.Duration][]string{
		200 * time.Millisecond: {slow.node.Hostname + ": a small synchronous write takes 20ms, and an election needs 12 of them within its timeout of 200ms: " +
			"put --state-dir on a faster disk, or `orch cluster update --election-timeout 250ms`"},
		250 * time.Millisecond: nil,
	} {
		var res *api.UpdateClusterResponse
		g.call(t, func(p *peer) (err error) {
			res, err = rpc.Do(deadline(t), p.client, api.CallUpdateCluster, &api.UpdateClusterRequest{ElectionTimeout: &timeout})
			return err
		})
		if diff := cmp.Diff(want, res.Warnings); diff != "" {
			t.Errorf("warnings for %v (-want +got):\n%s", timeout, diff)
		}
	}
}

// The answer to a report has the gossip keys only if the node does not have them yet.
func TestReportReturnsGossipKeys(t *testing.T) {
	s := newSite(t)
	worker := s.member(t, api.RoleWorker)
	report := func(ring string) [][]byte {
		t.Helper()
		req := &api.Report{Node: worker.node.ID, Info: new(api.NodeInfo{GossipRing: ring}.WithProtocol())}
		return must(rpc.Do(deadline(t), worker.client, api.CallReport, req)).GossipKeys
	}
	first := s.Replica.Snapshot().Cluster.GossipRing()
	report(api.GossipRingID(first))
	if keys := report(api.GossipRingID(first)); keys != nil {
		t.Errorf("%d keys are sent that it has", len(keys))
	}
	must(s.Settings.RotateGossipKey(t.Context(), &api.Empty{}))
	if _, err := s.Settings.RotateGossipKey(t.Context(), &api.Empty{}); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("replaced while it is replaced: %v", err)
	}
	keys := report(api.GossipRingID(first))
	if diff := cmp.Diff(s.Replica.Snapshot().Cluster.GossipRing(), keys); diff != "" || len(keys) != 2 || !bytes.Equal(keys[0], first[0]) {
		t.Errorf("keys (-want +got):\n%s", diff)
	}
	if status := must(s.Settings.ClusterSettings(t.Context(), &api.Empty{})); status.Gossip != api.GossipTakes {
		t.Errorf("shown: %+v", status)
	}
}

// A leader of 0.6.0 stores the cluster object without the fields that it does not know, but keeps all records.
func TestClusterNameOutlastsAnOldLeader(t *testing.T) {
	s := newSite(t)
	must(s.Settings.UpdateCluster(t.Context(), &api.UpdateClusterRequest{Name: new("production")}))
	var rewritten api.Cluster
	stored := bytes.Replace(must(json.Marshal(s.Replica.Snapshot().Cluster)), []byte(`"name":`), []byte(`"unknown":`), 1)
	if err := json.Unmarshal(stored, &rewritten); err != nil {
		t.Fatal(err)
	}
	must(s.Replica.Commit(deadline(t), []api.Change{{Cluster: &rewritten}}))
	for _, want := range []string{"production", ""} {
		if got := must(s.Settings.ClusterSettings(t.Context(), &api.Empty{})).Name; got != want {
			t.Errorf("the cluster's name is %q, want %q", got, want)
		}
		must(s.Settings.UpdateCluster(t.Context(), &api.UpdateClusterRequest{Name: new("")}))
	}
}
