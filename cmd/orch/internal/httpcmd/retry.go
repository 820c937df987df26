package httpcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
)

func newRetryCommand(c *cli.Daemon) *cobra.Command {
	return cli.WithTimeout(&cobra.Command{
		Use:   "retry NAME",
		Short: "Try at once to get the certificate of a host name",
		Long: `Try at once to get the certificate of a host name, without the pause after a failure. Use it when
you have fixed the problem that "orch http ls" names. Authorities limit failed orders: Let's Encrypt
accepts five an hour for a name.`,
		Example: "  orch http retry blog.example.com",
		Args:    cli.ExactArgs(1, "a host name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := awaitAttempt(cmd, c, args[0])
			if err != nil {
				return err
			}
			about := routeCertificate(&api.RouteEntry{Certificate: res.Certificate})
			if res.Needless {
				fmt.Fprintf(cmd.OutOrStdout(), "%s has its certificate already: %s\n", args[0], about)
			} else {
				fmt.Fprintf(cmd.OutOrStdout(), "%s has a new certificate: %s\n", args[0], about)
			}
			return nil
		},
	})
}

// awaitAttempt returns a response with a certificate. The leader answers without one if the attempt takes long. A further
// call then waits for the same attempt.
func awaitAttempt(cmd *cobra.Command, c *cli.Daemon, host string) (*api.RetryResponse, error) {
	stop := cli.TellIfSlow(cmd, "waiting for the certificate of "+host+"; the attempt goes on if this command ends")
	defer stop()
	for {
		res, err := cli.Call(cmd, c, api.CallRetryCertificate, &api.RetryRequest{Host: host})
		if err != nil || res.Certificate != nil {
			return res, err
		}
	}
}
