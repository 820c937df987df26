package doctorcmd_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/doctorcmd"
	"github.com/orch-dev/orch/pkg/api"
)

// The node n2 is down, and a service fails. A setup prints both, and fails only if it has added n2.
func TestSetupBesideOtherTrouble(t *testing.T) {
	program := cmdtest.With(func(c *cli.Daemon) *cobra.Command {
		return &cobra.Command{Use: "add", RunE: func(cmd *cobra.Command, added []string) error { return doctorcmd.CheckNewNodes(cmd, c, added) }}
	})
	c := clitest.Cluster()
	c.Services[0].Status = api.ServiceStatus{Desired: 1, Reason: "waits for shop_migrate, which has failed"}
	host := cmdtest.ServeTop(t, c, new(atomic.Bool))
	for added, want := range map[string]int{"n1": 0, "n2": 1} {
		stdout, stderr, status := program.Run(t, t.Context(), "--host", host, "add", added)
		if status != want || !strings.Contains(stdout, "2 fail") {
			t.Errorf("%s is added: status %d, want %d:\n%s%s", added, status, want, stdout, stderr)
		}
	}
}
