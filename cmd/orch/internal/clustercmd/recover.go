package clustercmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/volumecmd"
	"github.com/orch-dev/orch/pkg/api"
)

func newRecoverCommand(c *cli.Daemon) *cobra.Command {
	req := &api.RecoverRequest{}
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Restore quorum with this manager alone, when the others are lost",
		Long: `Restore quorum with this manager alone, when so many managers are lost for good that there is no
quorum. Run it on the manager with the newest data.

This manager keeps its whole log. Changes that only the other managers have are lost. The other
managers are no longer members: if they return, they are refused and have to join again. Tasks and
traffic on this node and on workers are not interrupted. Tasks of lost machines are replaced.

The command is refused if there is a quorum, or if a reachable manager has newer data. It is also
refused if volumes of services exist only on the lost machines: --abandon-volumes or --await-volumes
says what happens to their tasks. The tasks of a mirrored volume wait with either flag. The command
names the copy that is left, and the commands that go on with it.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			survey, err := cli.Call(cmd, c, api.CallSurvey, &api.Empty{})
			if err != nil {
				return err
			}
			if survey.Objection != "" && !req.Force {
				return fmt.Errorf("%s (or give --force)", survey.Objection)
			}
			out := cmd.OutOrStdout()
			printSurvey(out, survey)
			if len(survey.Volumes) > 0 && req.Volumes == api.VolumesKept {
				return api.RefuseLoss(survey.Volumes, survey.Mirrors)
			}
			for _, advice := range survey.Mirrors {
				fmt.Fprintf(out, "Afterwards: %s.\n\n", advice.Text)
			}
			if err := cli.Confirm(cmd, out, "Continue with this manager alone?"); err != nil {
				return err
			}
			done, err := cli.Call(cmd, c, api.CallRecover, req)
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "This node is now the only manager, with the state of log entry %d.\n\n", done.Last)
			fmt.Fprintln(out, "To remove this single point of failure, add managers: run `orch join-token manager`, or promote workers.")
			return nil
		},
	}
	cmd.Flags().BoolVar(&req.Force, "force", false, "recover even if there may be a quorum, or another manager has newer data")
	cli.DefineYes(cmd)
	volumecmd.DefineFate(cmd, &req.Volumes)
	return cmd
}

// printSurvey prints the state that a recovery would keep, and the changes that it could lose.
func printSurvey(out io.Writer, s *api.Survey) {
	written := ""
	if !s.Written.IsZero() {
		written = ", written " + s.Written.Local().Format(time.DateTime)
	}
	fmt.Fprintf(out, "Kept: this manager's whole log, up to entry %d%s.\n", s.Last, written)
	if n := s.Last - s.Committed; n > 0 && s.Committed > 0 { // a restart forgets what was committed
		fmt.Fprintf(out, "      The last %d entries may never have been committed; the recovery commits them.\n", n)
	}
	fmt.Fprintln(out, "Lost: later changes that only the other managers have, if any.")
	if s.Objection != "" {
		fmt.Fprintf(out, "But:  %s.\n", s.Objection)
	}
	for _, m := range s.Managers {
		state := "does not answer"
		if m.Answers {
			state = fmt.Sprintf("answers, with a log up to entry %d", m.Group.Last)
		}
		fmt.Fprintf(out, "%s (%s) %s, and will no longer be a member.\n", m.Name, m.Addr, state)
	}
	for _, database := range s.Databases {
		fmt.Fprintf(out, "The %s. With --abandon-volumes, it starts on any node without the files.\n", database)
	}
	fmt.Fprintln(out)
}
