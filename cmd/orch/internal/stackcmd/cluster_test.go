package stackcmd

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

func TestProjectKnowsItsCluster(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	const other = "is for the cluster production (x-orch.cluster), but the node n1 belongs to the cluster staging.\nTo reach production"
	for _, tt := range []struct {
		args, key, name, env string
		want                 string
		isRefused            bool
	}{
		{"deploy -d shop", "staging", "staging", "", "Cluster staging, through the node n1\n", false},
		{"deploy -d shop", "ours", "", "", "Cluster ours, through the node n1\n", false},
		{"deploy -d shop", "ours", "staging", "ORCH_CONTEXT=default", "Cluster staging,", false},
		{"deploy -d shop", "production", "staging", "", other, true},
		{"deploy -d shop", "${TO}", "staging", "TO=production", other, true},
		{"deploy --plan shop", "production", "staging", "", other, true},
		{"run -c compose.yaml shop_web", "production", "staging", "", other, true},
		{"deploy -d shop", "production", "", "", "`orch cluster update --name production`", true},
		{"deploy -d shop", "staging", "staging", "ORCH_CONTEXT=work", ".env sets ORCH_CONTEXT=work, but", true},
		{"run -c compose.yaml shop_web", "staging", "staging", "ORCH_CONTEXT=work", "give --context work", true},
		{"deploy -d shop", "staging", "staging", "ORCH_ACCESS=hunter2", ".env sets ORCH_ACCESS, but", true},
		{"deploy -d shop", "staging", "staging", "ORCH_HOST=unix://" + f.Dir + "/other", ".env sets ORCH_HOST, but", true},
		{"stack config shop", "production", "staging", "ORCH_CONTEXT=work", "", false},
	} {
		f.Reset()
		f.Answers.Store(api.CallInfo.Path, api.Info{Node: api.Node{Hostname: "n1"}, ClusterID: "ours", ClusterName: tt.name, Nodes: 1})
		f.Write(t, "compose.yaml", "services: {web: {image: i, restart: always}}\nx-orch:\n  cluster: "+tt.key)
		f.Write(t, ".env", tt.env)
		_, stderr, status := orch.Run(t, t.Context(), strings.Fields(tt.args)...)
		if (status != 0) != tt.isRefused || !strings.Contains(stderr, tt.want) {
			t.Errorf("%+v: exit status %d:\n%s", tt, status, stderr)
		}
		if tt.isRefused && f.Writes.Load() > 0 {
			t.Errorf("%+v has changed something", tt)
		}
	}
}
