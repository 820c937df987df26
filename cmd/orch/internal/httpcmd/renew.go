package httpcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
)

func newRenewCommand(c *cli.Daemon) *cobra.Command {
	req, detach := &api.ReplaceCertificatesRequest{}, false
	cmd := &cobra.Command{
		Use:   "renew [NAME...]",
		Short: "Replace and revoke the certificates of host names",
		Long: `Replace the certificates of host names, with new keys, and revoke the old certificates. Use it if
somebody else may have the keys. Ordinary renewals need no command.

An old certificate serves until the new one is there. Its ACME authority revokes it once the
nodes serve the new one. The cluster finishes that work by itself, also if the command ends, and
tries again after a failure. A name without a route gets no new certificate.

Authorities limit orders: Let's Encrypt issues five certificates a week for the same name. The
cluster's own CA cannot revoke, and orch cannot replace a certificate that you have supplied.`,
		Example: `  orch http renew blog.example.com '*.shop.example.com'
  orch http renew --all`,
		Args: cli.ArgsIf("either host names or --all", func(args []string) bool { return req.All == (len(args) == 0) }),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Hosts = args
			names := "all host names"
			if !req.All {
				names = strings.Join(args, ", ")
			}
			if err := cli.Ask(cmd, "Replace and revoke the certificates of "+names+"?"); err != nil {
				return err
			}
			begun, err := cli.Call(cmd, c, api.CallReplaceCertificates, req)
			if err != nil {
				return err
			}
			warnOfLimits(cmd.ErrOrStderr(), begun)
			switch {
			case len(begun.Hosts) == 0:
				fmt.Fprintln(cmd.OutOrStdout(), "the cluster has no certificates to replace")
				return nil
			case detach:
				fmt.Fprintln(cmd.OutOrStdout(), "the cluster replaces the certificates of", strings.Join(begun.Hosts, ", "))
				return nil
			}
			return awaitReplacement(cmd, c, begun)
		},
	}
	cmd.Flags().BoolVar(&req.All, "all", false, "all certificates that the cluster has stored, also those without a route")
	cli.DefineYes(cmd)
	cli.DefineWait(cmd, &detach)
	return cmd
}

// warnOfLimits names the certificates that stay valid unless the user acts.
func warnOfLimits(out io.Writer, begun *api.ReplacedCertificates) {
	for _, supplied := range begun.Supplied {
		fmt.Fprintln(out, "warning:", supplied.Advice())
	}
	if len(begun.Irrevocable) > 0 {
		fmt.Fprintf(out, "warning: the cluster's own CA cannot revoke the old certificates of %s: to end them, run `orch ca rotate`, "+
			"and replace that CA on the clients with the one from `orch ca --http`\n", strings.Join(begun.Irrevocable, ", "))
	}
}

// awaitReplacement waits until each replacement has ended or has a problem, and prints the results.
func awaitReplacement(cmd *cobra.Command, c *cli.Daemon, begun *api.ReplacedCertificates) error {
	var left []api.PendingCertificate
	err := cli.FollowAnswer(cmd, c, api.CallCertificateReplacement, &api.Empty{}, func(all *api.CertificateReplacement) (line string, done bool) {
		left = slices.DeleteFunc(all.Hosts, func(p api.PendingCertificate) bool { return !slices.Contains(begun.Hosts, p.Host) })
		atWork := slices.ContainsFunc(left, func(p api.PendingCertificate) bool { return p.Problem == "" })
		return progressOf(len(begun.Hosts), left), !atWork
	})
	if err != nil {
		return err
	}
	var problems []string
	for _, host := range begun.Hosts {
		switch at := slices.IndexFunc(left, func(p api.PendingCertificate) bool { return p.Host == host }); {
		case at < 0:
			fmt.Fprintf(cmd.OutOrStdout(), "%s %s\n", host, resultOf(begun, host))
		case left[at].Replaced:
			problems = append(problems, host+": "+left[at].Problem)
		default:
			problems = append(problems, host+" still has its old certificate: "+left[at].Problem)
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("%s\nThe cluster keeps trying, so do not repeat the command: `orch doctor` shows what is left", strings.Join(problems, "\n"))
	}
	return nil
}

// progressOf returns the line of progress for a number of certificates.
func progressOf(total int, left []api.PendingCertificate) string {
	revoking := 0
	for _, p := range left {
		if p.Replaced {
			revoking++
		}
	}
	line := fmt.Sprintf("%d of %d certificates are replaced", total-len(left)+revoking, total)
	if revoking > 0 {
		line += fmt.Sprintf("; revocations left: %d", revoking)
	}
	return line
}

// resultOf says what has happened to the certificate of a host name.
func resultOf(begun *api.ReplacedCertificates, host string) string {
	result := "has a new certificate"
	if slices.Contains(begun.Unrouted, host) {
		result = "needs no new certificate"
	}
	if slices.Contains(begun.Irrevocable, host) {
		return result + ", and the old one is deleted"
	}
	return result + ", and the old one is revoked"
}
