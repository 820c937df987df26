package control

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/released"
)

// wantConflict checks a refusal. An old node would take CodeDenied for its own removal.
func wantConflict(t *testing.T, err error, says ...string) {
	t.Helper()
	for _, text := range says {
		if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want a conflict that says %q", err, text)
		}
	}
}

func (j *joiner) report(t *testing.T, info *api.NodeInfo) error {
	_, err := rpc.Do(deadline(t), j.client, api.CallReport, &api.Report{Node: j.node.ID, Info: info})
	return err
}

func (s *site) storeInfo(t *testing.T, id api.NodeID, info api.NodeInfo) {
	t.Helper()
	next := *s.Replica.Snapshot().Nodes[id]
	next.Info = info
	must(s.Replica.Commit(deadline(t), []api.Change{{Node: &next}}))
}

func TestJoinOfOtherReleases(t *testing.T) {
	s, j := newSite(t), newJoiner()
	j.node.Info = released.NodeInfo(t, released.Version05)
	_, err := s.join(t, j, s.tokens(t).Worker)
	wantConflict(t, err, j.node.Hostname+" runs a version of orch older than 0.6.0", "install orch 0.7 there")
	if s.Replica.Snapshot().Nodes[j.node.ID] != nil {
		t.Error("the refused node is a member")
	}
	j.node.Info = released.NodeInfo(t, released.Last)
	if res := must(s.join(t, j, s.tokens(t).Worker)); res.Protocol != api.ThisProtocol {
		t.Errorf("the leader states the protocol %d", res.Protocol)
	}
}

func TestReportOfOtherReleases(t *testing.T) {
	s := newSite(t)
	worker := s.member(t, api.RoleWorker)
	tooOld, last := released.NodeInfo(t, released.Version05), released.NodeInfo(t, released.Last)
	wantConflict(t, worker.report(t, &tooOld), "older than 0.6.0", "install orch 0.7 there")
	if _, acked := s.Tracker.Contact(worker.node.ID); acked > 0 || s.Replica.Snapshot().Nodes[worker.node.ID].Info.Protocol == 0 {
		t.Error("the refused report has had an effect")
	}

	s.storeInfo(t, worker.node.ID, tooOld) // as after the restore of an old backup
	for _, info := range []*api.NodeInfo{nil, &last} {
		if err := worker.report(t, info); err != nil {
			t.Errorf("an old record locks the node out: %v", err)
		}
	}
}

func TestAdditionWaitsForAllNodes(t *testing.T) {
	released.Add(t, released.SlowStart)
	s := newSite(t)
	today, last := api.NodeInfo{}.WithProtocol(), released.NodeInfo(t, released.Last)
	s.storeInfo(t, s.Node, today)
	worker := s.member(t, api.RoleWorker)
	s.storeInfo(t, worker.node.ID, last)
	deploy := func(slowStart time.Duration) error {
		web := spec("blog_web")
		web.Replicas, web.Balance.SlowStart = 0, slowStart
		_, err := s.Services.Deploy(deadline(t), &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web}, Resolve: api.ResolveNever})
		return err
	}
	want := &api.ClusterProtocol{Lowest: api.OldestProtocol, Behind: []string{worker.node.Hostname}}
	if diff := cmp.Diff(want, must(rpc.Do(deadline(t), worker.client, api.CallLeader, &api.Empty{}))); diff != "" {
		t.Errorf("the cluster's protocol (-want +got):\n%s", diff)
	}
	wantConflict(t, deploy(time.Minute), "`x-orch.slow_start` needs orch 0.7 on all nodes: upgrade "+worker.node.Hostname+" first")
	if err := deploy(0); err != nil {
		t.Errorf("without the key: %v", err)
	}

	if err := worker.report(t, &today); err != nil {
		t.Fatal(err)
	}
	if err := deploy(time.Minute); err != nil {
		t.Fatalf("after the upgrade: %v", err)
	}
	wantConflict(t, worker.report(t, &last), "this cluster uses `x-orch.slow_start`")
	j := newJoiner()
	j.node.Info = last
	_, err := s.join(t, j, s.tokens(t).Worker)
	wantConflict(t, err, "this cluster uses `x-orch.slow_start`")
}

func TestCommandLinesOfOtherReleases(t *testing.T) {
	s := newSite(t)
	for name, tt := range map[string]struct {
		path      string
		header    http.Header
		isRefused bool
	}{
		"a write of 0.3":          {api.CallRotateGossipKey.Path, http.Header{}, true},
		"a read of 0.3 or 0.6.0":  {api.CallStacks.Path, http.Header{}, false},
		"a write of 0.6.0":        {api.CallRotateGossipKey.Path, http.Header{"Orch-Call": {"id"}}, false},
		"a read with an old tag":  {api.CallStacks.Path, http.Header{"Orch-Protocol": {"5"}}, true},
		"a read of a later orch":  {api.CallStacks.Path, http.Header{"Orch-Protocol": {"8"}}, false},
		"a write from a web page": {api.CallRotateGossipKey.Path, http.Header{"Orch-Forwarded": {"1"}}, false},
	} {
		r := httptest.NewRequestWithContext(rpc.WithCaller(deadline(t), rpc.Caller{Local: true}), http.MethodPost, tt.path, strings.NewReader("{}"))
		r.Header = tt.header
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		const refusal = "this command line runs a version of orch older than 0.6.0, which does not work with 0.7: install orch 0.7 on this machine"
		if strings.Contains(w.Body.String(), refusal) != tt.isRefused {
			t.Errorf("%s gets %s", name, w.Body)
		}
	}
}
