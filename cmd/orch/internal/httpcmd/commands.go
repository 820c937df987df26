// Package httpcmd is the front door on the command line: `orch http`, and the flags and output that the
// front door adds to `orch cluster`, `orch ca` and `orch service`.
package httpcmd

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
)

// NewCommand returns `orch http`.
func NewCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("http", "List host names, and what is wrong with them", `List the host names of services and their certificates. Services get host names in the compose file,
with x-orch.http. The front door answers for all of them, at ports 80 and 443 of every node, unless
the label entrance selects some. It is the service orch-http, which exists as long as a service has
a host name.`,
		newListCommand(c), newPathsCommand(c), newRetryCommand(c), newRenewCommand(c))
}

// Apply adds the front door's settings that are on the command line to the request of `orch cluster update`.
func (h *SettingFlags) Apply(cmd *cobra.Command, req *api.UpdateClusterRequest) (err error) {
	req.HTTP, err = h.change(cmd)
	return err
}

// SettingRows returns the rows of `orch cluster inspect` about the front door.
func SettingRows(s *api.ClusterSettings) [][]string { return httpRows(&s.HTTP, s.TrustedServices) }

// PrintAuthority prints the certificate of the CA that signs for private host names, for `orch ca --http`.
func PrintAuthority(out io.Writer, status *api.AuthorityStatus) error {
	if status.HTTP == nil {
		return errors.New("the cluster has issued no certificate for a host name yet: deploy a service with such a name first (x-orch.http)")
	}
	return pem.Encode(out, &pem.Block{Type: "CERTIFICATE", Bytes: status.HTTP})
}

// DescribeRoutes returns a line for each route of a service, for `orch service inspect --pretty`.
func DescribeRoutes(spec *api.ServiceSpec) []string {
	var routes []string
	for _, r := range spec.HTTP {
		to := "to the image's port"
		if r.Port != 0 {
			to = fmt.Sprintf("to port %d", r.Port)
		}
		if r.Closed() != "" {
			to = "is closed"
		} else {
			to += describeClients(&r)
		}
		routes = append(routes, fmt.Sprintf("https://%s%s %s", r.Host, r.Path, to))
	}
	return routes
}

// describeClients returns a route's allow and via, as the end of a sentence.
func describeClients(r *api.HTTPRoute) (text string) {
	if allowed := sourceTexts(r.Allow, r.AllowLists); len(allowed) > 0 {
		text += ", only for " + strings.Join(allowed, " ")
	}
	if r.Via != "" {
		text += ", only via " + strings.Join(sourceTexts(r.Via.Ranges(), r.Via.Lists()), " ")
	}
	return text
}
