package nodecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// nodesOf returns n1, n2 and so on: M is a manager, W a worker and P a paused worker. Lower case means down.
func nodesOf(letters string) (nodes []api.NodeEntry) {
	for i, letter := range strings.Split(letters, "") {
		name := fmt.Sprint("n", i+1)
		n := api.Node{ID: api.NodeID("id-" + name), Hostname: name, Role: api.RoleWorker, State: api.NodeReady, Availability: api.AvailabilityActive}
		switch strings.ToUpper(letter) {
		case "M":
			n.Role = api.RoleManager
		case "P":
			n.Availability = api.AvailabilityPause
		}
		if letter == strings.ToLower(letter) {
			n.State = api.NodeDown
		}
		nodes = append(nodes, api.NodeEntry{Node: n, Voter: n.Role == api.RoleManager})
	}
	return nodes
}

func TestSuccessorOfAManager(t *testing.T) {
	for letters, want := range map[string]string{
		"WM": "nobody", "MW": "n2", "MMMwPW": "n6", "MMMMW": "nobody", "MM": "nobody",
		"M": "n1 is the only manager", "MMMP": "n1 is one of 3 managers", "MMmW": "the manager n3 is down",
	} {
		nodes, got := nodesOf(letters), "nobody"
		if successor, err := chooseSuccessor(&nodes[0], nodes); err != nil {
			got = err.Error()
		} else if successor != nil {
			got = successor.Hostname
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", letters, got, want)
		}
	}
}

func TestRefusedRetirementChangesNothing(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	kept := api.Plan{Consequences: api.Consequences{Waiting: []api.WaitingTask{{Service: "gpu", Task: "gpu.1", Kept: true}}}}
	for _, tt := range []struct {
		letters, args, procedure string
		answer                   any
		want                     string
	}{
		{"wM", "n1", "", nil, "remove it without --drain"},
		{"MMM", "n1", "", nil, "no ready, active worker"},
		{"MMM", "n1 --plan", "", nil, "no ready, active worker"},
		{"MMMW", "n1 --plan --drain=false", "", nil, "only with --drain"},
		{"MMMW", "n1 n2", "", nil, "one node at a time"},
		{"MMMW", "n1 --abandon-volumes", "", nil, "none of the others can be"},
		{"MMMW", "n1", api.CallLeader.Path, api.ClusterProtocol{Lowest: api.OldestProtocol}, "`orch node rm --drain` needs orch"},
		{"MMMW", "n1", api.CallPlan.Path, kept, "no other node can take a task: gpu.1"},
		{"MMMW", "n1", api.CallStartTransfer.Path, api.Errorf(api.CodeConflict, "too little space"), "not every volume can move"},
	} {
		f.Reset()
		f.Answers.Store(api.CallNodes.Path, api.NodeList{Nodes: nodesOf(tt.letters)})
		f.Answers.Store(tt.procedure, tt.answer)
		if tt.procedure != api.CallStartTransfer.Path {
			f.Answers.Delete(api.CallVolumes.Path)
		}
		_, err := orch.Output(strings.Fields("node rm --drain " + tt.args)...)
		if !strings.Contains(fmt.Sprint(err), tt.want) || f.Writes.Load() > 0 {
			t.Errorf("%+v: %d changes: %v", tt, f.Writes.Load(), err)
		}
	}
}

func TestPlanOfARetirement(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	f.Answers.Store(api.CallNodes.Path, api.NodeList{Nodes: slices.Delete(nodesOf("MWWW"), 1, 3)}) // the volume moves to n2
	f.Answers.Store(api.CallPlan.Path, api.Plan{Objects: []api.PlannedObject{
		{Kind: "node", Name: "n1", Action: api.ActionUpdated, Fields: []api.FieldChange{{Field: "availability", From: "active", To: "drain"}}},
		{Kind: "node", Name: "n4", Action: api.ActionUpdated, Fields: []api.FieldChange{{Field: "role", From: "worker", To: "manager"}}},
	}})
	out, err := orch.Output("node", "rm", "--drain", "--plan", "n1")
	for _, want := range []string{"unused: move from n1", "role: worker -> manager", "node n1: removed", "nothing was changed"} {
		if err != nil || f.Writes.Load() > 0 || !strings.Contains(out, want) {
			t.Errorf("%d changes, %v, and no %q in:\n%s", f.Writes.Load(), err, want, out)
		}
	}
}

func TestDemotionToTwoManagersWarns(t *testing.T) {
	l := (&cmdtest.VolumeLeader{Role: api.RoleManager}).Serve(t)
	rpc.Serve(l.Mux, api.CallUpdateNode, func(context.Context, *api.UpdateNodeRequest) (*api.UpdateNodeResponse, error) {
		return &api.UpdateNodeResponse{}, nil
	})
	for line, wantWarning := range map[string]bool{"demote -d n1": true, "update --role worker n1": true, "demote -d n1 n2": false, "promote -d n1": false} {
		if out := l.Run(t, orch, strings.Fields("node "+line)...); strings.Contains(out, "two managers are left") != wantWarning {
			t.Errorf("%s: %s", line, out)
		}
	}
}
