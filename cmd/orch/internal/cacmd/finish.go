package cacmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// renewalTime is how long a node that is up gets for its new certificate. It usually needs less than a second.
const renewalTime = 15 * time.Second

func newFinishCommand(c *cli.Daemon) *cobra.Command {
	return cli.AskFirst(&cobra.Command{
		Use:   "finish",
		Short: "End a rotation now, without waiting for absent nodes and users",
		Long: `End a rotation now, without waiting for absent nodes and users (orch ca lists them). Nodes that are
up get 15 seconds. Nodes that have not renewed have to leave and join again. Users that have not
renewed need a new file from orch user renew.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := finishRotation(cmd, c)
			if err == nil {
				fmt.Fprintln(cmd.OutOrStdout(), "the cluster's authority is", authorityID(status.Authority))
			}
			return err
		},
	}, "Lock out the nodes and users that have not renewed?")
}

// finishRotation first lets the caller's context and the nodes that are up get their new certificates.
func finishRotation(cmd *cobra.Command, c *cli.Daemon) (*api.AuthorityStatus, error) {
	status, err := cli.Call(cmd, c, api.CallAuthority, &api.Empty{})
	if err != nil {
		return nil, err
	}
	if status.Next != nil && c.HasStoredContext() {
		if err := c.KeepAccess(cmd); err != nil {
			return nil, err
		}
	}
	for end := time.Now().Add(renewalTime); isRenewing(status) && time.Now().Before(end); {
		wait.Sleep(cmd.Context(), 100*time.Millisecond)
		if status, err = cli.Call(cmd, c, api.CallAuthority, &api.Empty{}); err != nil || status.Next == nil {
			return status, err // the rotation may have ended by itself
		}
	}
	return cli.Call(cmd, c, api.CallFinishRotation, &api.Empty{})
}

// isRenewing reports whether a rotation waits for a node that is up.
func isRenewing(s *api.AuthorityStatus) bool {
	return s.Next != nil && len(lists.Without(s.Waiting, s.Down)) > 0
}
