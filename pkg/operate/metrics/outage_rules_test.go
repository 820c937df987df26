package metrics

import (
	"encoding/json"
	"strings"
	"testing"
)

// panelQuery returns the first query of a panel of the dashboard, for all services.
func panelQuery(t *testing.T, title string) string {
	t.Helper()
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, "../../../packaging/grafana/orch.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, p := range dashboard.Panels {
		if p.Title == title {
			return strings.NewReplacer("$job", "orch", "$service", ".*").Replace(p.Targets[0].Expr)
		}
	}
	t.Fatalf("no panel has the title %q", title)
	return ""
}

// A manager without a leader omits the running tasks of a service if one of its nodes cannot tell.
func TestUnknownTasksAreNotShownAsNoneMissing(t *testing.T) {
	test := fault{want: "OrchNoLeader", change: func(s samples) {
		s.on(managers, "orch_cluster_has_leader", "", "1x10 0x50")
		s.on(managers, "orch_service_running_tasks", web, "3x10 stale")
	}}.test()
	test["promql_expr_test"] = []object{{"expr": panelQuery(t, "Missing tasks"), "eval_time": "1h", "exp_samples": []object{}}}
	testRules(t, "1m", test)
}

// The former leader has the newest state, and reaches no node. Prometheus reaches all, and n2 sees that all tasks run.
func TestManagerThatIsCutOffCallsNoServiceDown(t *testing.T) {
	testRules(t, "1m", fault{want: "OrchNoLeader OrchNodeDown:n3 OrchQuorumAtRisk", change: func(s samples) {
		s.unreachable("n3")
		s.on("n1 n2", "orch_cluster_has_leader", "", "1x10 0x50")
		s.on("n1 n2", "orch_node_up", nodeLabels("n3", "manager"), "1x10 0x50")
		s.on("n2", "orch_node_up", nodeLabels("n1", "manager"), "1x10 0x50")
		s.on("n1", "orch_node_up", nodeLabels("n2", "manager"), "1x10 0x50")
		s.on("n1", "orch_node_up", nodeLabels("n4", "worker"), "1x10 0x50")
		s.on("n1", "orch_service_running_tasks", web, "3x10 0x50")
	}}.test())
}

// The managers are lost while the only task of a service restarts. Nobody knows whether it runs now.
func TestLastWordRaisesNoNewAlert(t *testing.T) {
	testRules(t, "1m", fault{want: "OrchNoLeader", change: func(s samples) {
		for name := range strings.FieldsSeq(managers) {
			s.unreachable(name)
		}
		s.on(managers, "orch_service_running_tasks", web, "3x9 0 stale")
	}}.test())
}

// All nodes are cut off from each other, but not from Prometheus. The tasks run on n4.
func TestUnseenTasksAreNotCalledDown(t *testing.T) {
	testRules(t, "1m", fault{want: "OrchNoLeader OrchNodeDown:n4", change: func(s samples) {
		s.on(managers, "orch_cluster_has_leader", "", "1x10 0x50")
		s.on(managers, "orch_node_up", nodeLabels("n4", "worker"), "1x10 0x50")
		s.on(managers, "orch_service_running_tasks", web, "3x10 0x50")
	}}.test())
}

// Prometheus restarts in the 50th minute, and no manager lists the targets.
func TestAlertsOutlastTheTargets(t *testing.T) {
	testRules(t, "1m", fault{want: "OrchNoLeader OrchNoTargets OrchServiceDown", change: func(s samples) {
		s.on(managers, "orch_service_running_tasks", web, "0")
		for node := range strings.FieldsSeq(everyone) {
			s.unreachable(node)
			s.on(node, "up", "", "1x10 0x39 stale")
		}
	}}.test())
}

func TestNodeWithoutPlanLosesNoPackets(t *testing.T) {
	testRules(t, "1m", fault{change: func(s samples) {
		s.on("n1", "orch_path_loss_ratio", `from="n1",to="n4"`, "1")
		s.on("n4", "orch_table_entries", `table="endpoints",evicts="false"`, "0")
	}}.test())
}
