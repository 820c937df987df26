package httpcmd

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func newListCommand(c *cli.Daemon) *cobra.Command {
	cmd := table.NewListCommand("ls", "List host names with their services, certificates and problems", cli.NoArgs, routeTable, func(cmd *cobra.Command, _ *table.Flags, _ []string) ([]api.RouteEntry, error) {
		res, err := cli.Call(cmd, c, api.CallRoutes, &api.RoutesRequest{Failures: true})
		return res.Routes, err
	})
	cmd.Example = `  orch http ls
  orch http ls --filter service=blog_web --format '{{.host}} {{.problem}}'`
	return cmd
}

var routeTable = table.Table[api.RouteEntry]{
	Columns: []table.Column[api.RouteEntry]{
		{Heading: "NAME", Value: func(r *api.RouteEntry) any { return r.Host }, Fit: fit.Rule{Min: 16}},
		{Heading: "PATH", Value: func(r *api.RouteEntry) any { return cmp.Or(r.Path, "/") }, Fit: fit.Rule{Drop: 1}},
		{Heading: "SERVICE", Value: routeTarget, Fit: fit.Rule{Min: 12}},
		{Heading: "CERTIFICATE", Value: routeCertificate, Fit: fit.Rule{Min: 16, Drop: 2, CutEnd: true}},
		{Heading: "PROBLEM", Value: func(r *api.RouteEntry) any { return r.Problem }, Fit: fit.Rule{Min: 30, CutEnd: true}},
	},
	ID:      func(r *api.RouteEntry) string { return r.Host + r.Path },
	Filters: routeFilters,
}

var routeFilters = []filter.Key[api.RouteEntry]{
	filter.ByPrefix("name", func(r *api.RouteEntry) string { return r.Host }),
	{Name: "service", Matches: func(r *api.RouteEntry, v string) bool { return r.Service == v }},
}

func routeTarget(r *api.RouteEntry) any {
	if r.Redirect != "" {
		return "redirect to " + r.Redirect
	}
	return r.Service
}

func routeCertificate(r *api.RouteEntry) any {
	about := r.Certificate
	if about == nil {
		return "none: http://"
	}
	from := overview.AuthorityName(about.Issuer)
	if about.Secret != "" {
		from = "secret " + about.Secret
	}
	if about.NotAfter.IsZero() {
		if about.Secret != "" {
			return from
		}
		return "none yet"
	}
	return "until " + about.NotAfter.Local().Format(time.DateOnly) + ", " + from
}

// authorities maps the short names that --http-authority accepts to ACME directories.
var authorities = map[string]string{"letsencrypt": "", "staging": api.LetsEncryptStaging, "cluster": api.IssuerCluster}
