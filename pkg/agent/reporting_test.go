package agent

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A manager that is cut off from the leader alone stays ready, so no mirror leaves it. Its proposals must arrive too.
func TestProposalsPastHome(t *testing.T) {
	sec := managerSecurity(t)
	home, good := serveReports(t, sec, api.Errorf(api.CodeUnavailable, "no leader")), serveReports(t, sec, nil)
	peers := rpc.NewPool(sec)
	t.Cleanup(peers.Reset)
	d, report := NewDirectory("n1", peers, home, []string{home, good}, func([]string) {}), &api.Report{Node: "n1"}
	if _, err := d.Report(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	if _, err := rpc.Do(t.Context(), d.Reporting(), api.CallReport, report); err != nil {
		t.Errorf("the node's reports arrive, but its other calls do not: %v", err)
	}
}
