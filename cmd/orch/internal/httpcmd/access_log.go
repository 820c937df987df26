package httpcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/plan/accesslog"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/resume"
)

// AccessFlags select the front door's log of a service's requests, and say how to print it.
type AccessFlags struct {
	On     bool
	format string
}

// Define adds --access and --format to a command that has the flags of package logs.
func (a *AccessFlags) Define(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&a.On, "access", false, "show requests to the service's host names instead, as the front door of each node has logged them")
	cmd.Flags().StringVar(&a.format, "format", "combined", "with --access: combined (the format of web servers, with host name and duration), json, or a Go template such as '{{.status}} {{.path}}' with the names from json")
	for _, other := range []string{"timestamps", "details", "raw"} {
		cmd.MarkFlagsMutuallyExclusive("access", other)
	}
}

// Printer returns how to print a line of the access log; nil without --access.
func (a *AccessFlags) Printer(cmd *cobra.Command) (func(line []byte) string, error) {
	switch {
	case !a.On && cmd.Flags().Changed("format"):
		return nil, errors.New("--format is for --access: the service's own output has no fields")
	case !a.On:
		return nil, nil
	case a.format == "json":
		return func(line []byte) string { return string(line) }, nil
	case a.format == "combined":
		return ofRequest(func(r *api.DoorRequest) string { return accesslog.Combined(r, time.Local) }), nil
	}
	t, err := templates.Parse(a.format)
	if err != nil {
		return nil, err
	}
	return ofRequest(func(r *api.DoorRequest) string {
		var out strings.Builder
		if err := t.Execute(&out, templates.ByName(reflect.ValueOf(r))); err != nil {
			return fmt.Sprintf("--format: %v (--format json shows the names)", err)
		}
		return plain.Visible(out.String())
	}), nil
}

// ofRequest returns a function that decodes a log line as a request, and formats it with text. Other lines are
// only escaped.
func ofRequest(text func(*api.DoorRequest) string) func([]byte) string {
	return func(line []byte) string {
		r := new(api.DoorRequest)
		if json.Unmarshal(line, r) != nil {
			return plain.Visible(string(line))
		}
		return text(r)
	}
}

// pathsFlags are the flags of `orch http paths`.
type pathsFlags struct {
	since, until, sort string
	top                int
}

func newPathsCommand(c *cli.Daemon) *cobra.Command {
	var flags pathsFlags
	cmd := table.NewListCommand("paths HOST", "List a host name's most failing and slowest paths", cli.ExactArgs(1, "a host name"), pathTable,
		func(cmd *cobra.Command, _ *table.Flags, args []string) ([]accesslog.PathRow, error) {
			return flags.list(cmd, c, strings.ToLower(args[0]))
		})
	cmd.Long = `Sum up the front door's access log for a host name: each path's requests, 5xx responses and
response times. Paths with the most 5xx responses come first, and then the slowest.

A * stands for IDs, and for the many names below one path. All responses with 404 share one row.
WebSockets are left out.`
	cmd.Example = `  orch http paths shop.example.com
  orch http paths --since 12h --sort p95 shop.example.com`
	f := cmd.Flags()
	f.StringVar(&flags.since, "since", "1h", "count requests since a `time`, or of this last period")
	f.StringVar(&flags.until, "until", "", "count requests before a `time`, or before this last period")
	f.StringVar(&flags.sort, "sort", "5xx", "the `column` whose largest values come first: 5xx, p95 or requests")
	f.IntVar(&flags.top, "top", 20, "the `number` of rows (0: all)")
	return cmd
}

var pathTable = table.Table[accesslog.PathRow]{
	Columns: []table.Column[accesslog.PathRow]{
		{Heading: "METHOD", Value: func(r *accesslog.PathRow) any { return r.Method }},
		{Heading: "PATH", Value: func(r *accesslog.PathRow) any { return r.Path }, Fit: fit.Rule{Min: 20}},
		{Heading: "REQUESTS", Value: func(r *accesslog.PathRow) any { return r.Requests }},
		{Heading: "5XX", Value: failedShare},
		{Heading: "P50", Value: func(r *accesslog.PathRow) any { return responseTime(r.P50) }, Fit: fit.Rule{Drop: 1}},
		{Heading: "P95", Value: func(r *accesslog.PathRow) any { return responseTime(r.P95) }},
		{Heading: "MAX", Value: func(r *accesslog.PathRow) any { return responseTime(r.Max) }, Fit: fit.Rule{Drop: 2}},
	},
	ID: func(r *accesslog.PathRow) string { return r.Path },
}

func failedShare(r *accesslog.PathRow) any {
	if r.Failed == 0 {
		return "0"
	}
	return fmt.Sprintf("%d (%.1f%%)", r.Failed, 100*float64(r.Failed)/float64(r.Requests))
}

func responseTime(seconds float64) string {
	return overview.ResponseTime(time.Duration(seconds * float64(time.Second)))
}

func (f *pathsFlags) list(cmd *cobra.Command, c *cli.Daemon, host string) ([]accesslog.PathRow, error) {
	order := accesslog.PathOrders[f.sort]
	if order == nil {
		return nil, fmt.Errorf("--sort %q: give 5xx, p95 or requests", f.sort)
	}
	if f.top < 0 {
		return nil, fmt.Errorf("--top %d: give a number of rows, or 0 for all", f.top)
	}
	options, err := f.period(time.Now())
	if err != nil {
		return nil, err
	}
	services, err := servicesOf(cmd, c, host)
	if err != nil {
		return nil, err
	}
	sums := make(accesslog.PathSums)
	notify := noticePrinter(cmd.ErrOrStderr())
	for _, service := range services {
		err := readRequests(cmd, c, service, options, notify, func(r *api.DoorRequest) { sums.Add(host, r) })
		if err != nil {
			return nil, err
		}
	}
	rows := sums.Rows(order)
	if f.top > 0 && len(rows) > f.top {
		fmt.Fprintf(cmd.ErrOrStderr(), "the first %d of %d paths; --top 0 lists all\n", f.top, len(rows))
		rows = rows[:f.top]
	}
	return rows, nil
}

func (f *pathsFlags) period(now time.Time) (options api.LogOptions, err error) {
	if options.Since, err = cliflag.ParseTime("since", f.since, now); err != nil {
		return options, err
	}
	if options.Until, err = cliflag.ParseTime("until", f.until, now); err != nil {
		return options, err
	}
	end := options.Until
	if end.IsZero() {
		end = now
	}
	if !options.Since.Before(end) {
		return options, fmt.Errorf("--since %s is not before the end of the period: give an earlier time", f.since)
	}
	return options, nil
}

// servicesOf returns the services that have a route for a host name.
func servicesOf(cmd *cobra.Command, c *cli.Daemon, host string) (services []string, _ error) {
	res, err := cli.Call(cmd, c, api.CallRoutes, &api.RoutesRequest{})
	if err != nil {
		return nil, err
	}
	for _, route := range res.Routes {
		if accesslog.Covers(route.Host, host) && !slices.Contains(services, route.Service) {
			services = append(services, route.Service)
		}
	}
	if len(services) == 0 {
		return nil, api.Errorf(api.CodeNotFound, "no service has the host name %q (see `orch http ls`)", host)
	}
	return services, nil
}

// noticePrinter returns a function that prints each notice once. The services of a host name share the front doors.
func noticePrinter(out io.Writer) func(*api.LogChunk) {
	printed := make(map[string]bool)
	return func(chunk *api.LogChunk) {
		if line := plain.Visible(chunk.Task + "@" + chunk.Node + " | " + strings.TrimSpace(string(chunk.Data))); !printed[line] {
			printed[line] = true
			fmt.Fprintln(out, line)
		}
	}
}

// readRequests calls each with the logged requests to a service, and notify with the notices about missing ones.
func readRequests(cmd *cobra.Command, c *cli.Daemon, service string, options api.LogOptions, notify func(*api.LogChunk), each func(*api.DoorRequest)) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	open := func(ctx context.Context, options api.LogOptions, each func(*api.LogChunk) error) error {
		return rpc.Follow(ctx, client, api.CallServiceLogs, &api.ServiceLogsRequest{Service: service, Options: options, Access: true}, each)
	}
	return resume.Logs(cmd.Context(), options, nil, open, func(chunk *api.LogChunk) error {
		var request api.DoorRequest
		if chunk.Stderr {
			notify(chunk)
		} else if json.Unmarshal(chunk.Data, &request) == nil {
			each(&request)
		}
		return nil
	})
}
