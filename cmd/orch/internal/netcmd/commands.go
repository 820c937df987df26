// Package netcmd is `orch net`, which shows what the nodes do with packets.
package netcmd

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/rulecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func NewCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("net", "Inspect traffic, block clients, and learn rules", `Inspect traffic, block clients, and learn rules. The output of ls, flows, drops and trace comes from
the eBPF programs' maps: it is what the kernel does, not what it should do.`,
		append(rulecmd.NewCommands(c), newListCommand(c), newFlowsCommand(c), newDropsCommand(c), newTraceCommand(c))...)
}

// nodeTable says how the answers of nodes are requested and listed.
type nodeTable[Req, Res any] struct {
	own     api.UnaryCall[Req, Res] // see gather
	all     api.UnaryCall[api.Ask[Req], api.Answers[Res]]
	heading []string
	rows    func(*Res) [][]string
	changed func(row []string) (key, value string) // for --follow
}

// rowsOf returns the rows of all answers, each with the node's name first.
func (t *nodeTable[Req, Res]) rowsOf(answers *api.Answers[Res]) (rows [][]string) {
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			continue
		}
		for _, row := range t.rows(a.Answer) {
			rows = append(rows, append([]string{a.Hostname}, row...))
		}
	}
	return rows
}

// print lists the answers to a request once.
func (t *nodeTable[Req, Res]) print(cmd *cobra.Command, c *cli.Daemon, l *table.Flags, s *cli.Scope, req *Req) (*api.Answers[Res], error) {
	answers, err := cli.Gather(cmd, c, s, t.own, t.all, req)
	if err != nil {
		return nil, err
	}
	return answers, l.Print(cmd.OutOrStdout(), answers.Nodes, t.heading, t.rowsOf(answers), nil)
}

// follow prints rows as they change.
func (t *nodeTable[Req, Res]) follow(cmd *cobra.Command, c *cli.Daemon, l *table.Flags, s *cli.Scope, live *follower, req *Req) error {
	return live.follow(cmd, l.Format, t.heading, func() ([][]string, error) {
		answers, err := cli.Gather(cmd, c, s, t.own, t.all, req)
		if err != nil {
			return nil, err
		}
		return t.rowsOf(answers), nil
	}, t.changed)
}

var frontends = nodeTable[api.Empty, api.NetFrontends]{
	own: api.CallNetFrontends, all: api.CallAskFrontends, rows: frontendRows,
	heading: []string{"NODE", "FRONTEND", "SERVICE", "RETURN", "BACKEND", "TASK", "ON", "STATE", "SHARE", "FLOWS", "NEW", "PACKETS"},
}

func newListCommand(c *cli.Daemon) *cobra.Command {
	l, s := &table.Flags{}, &cli.Scope{}
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List published ports and virtual IPs with their backends",
		Long: `List published ports and virtual IPs with their backends, as this node's kernel has them.

- RETURN: how replies of a backend on another node reach the client: through this node (tunnel) or
  directly (dsr)
- SHARE: the backend's share of new flows
- FLOWS: flows to the backend that this node tracks
- NEW, PACKETS: flows and packets from clients since the backend was added`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := frontends.print(cmd, c, l, s, &api.Empty{})
			return err
		},
	}
	l.DefineFormat(cmd)
	s.Define(cmd, false)
	return cmd
}

func frontendRows(list *api.NetFrontends) (rows [][]string) {
	for _, f := range list.Frontends {
		key := frontendText(f.Key())
		if len(f.Backends) == 0 {
			rows = append(rows, []string{key, f.Service, string(f.Return), "none"})
		}
		for _, b := range f.Backends {
			rows = append(rows, []string{
				key, f.Service, string(f.Return), backendText(b), b.Task, b.Node, string(b.State), percent(b.Share),
				fmt.Sprint(b.Flows), fmt.Sprint(b.NewFlows), fmt.Sprint(b.Packets),
			})
		}
	}
	return rows
}

func frontendText(k api.FrontendKey) string {
	switch {
	case k.Virtual():
		return k.Addr.String()
	case k.Addr.IsUnspecified():
		return fmt.Sprintf("*:%d/%s", k.Port, k.Protocol)
	}
	return fmt.Sprintf("%s:%d/%s", k.Addr, k.Port, k.Protocol)
}

func backendText(b api.NetBackend) string {
	if b.Port == 0 {
		return b.Addr.String()
	}
	return netip.AddrPortFrom(b.Addr, b.Port).String()
}

func percent(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }

var flows = nodeTable[api.NetFlowsRequest, api.NetFlows]{
	own: api.CallNetFlows, all: api.CallAskFlows, rows: flowRows,
	heading: []string{"NODE", "HERE", "PROTOCOL", "CLIENT", "FRONTEND", "SERVICE", "BACKEND", "TASK", "VERDICT", "STATE", "IDLE"},
	changed: func(row []string) (key, value string) { // new, or in another state
		idle := len(row) - 1
		return strings.Join(row[:idle-1], " "), row[idle-1]
	},
}

func newFlowsCommand(c *cli.Daemon) *cobra.Command {
	l, s, live := &table.Flags{}, &cli.Scope{}, &follower{}
	req := &api.NetFlowsRequest{}
	var client string
	cmd := &cobra.Command{
		Use:   "flows",
		Short: "List tracked flows, latest first",
		Long: `List the flows that this node's kernel tracks, latest first.

- HERE: ingress (the client connected to this node), backend (the task runs here), or both
- VERDICT: delivered (the client's packets go to a task here) or forwarded-tunnel (they go to the
  backend's node)

With --follow, flows are listed when they are new or change their state.`,
		Example: "  orch net flows --service blog_web --follow",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if client != "" {
				if req.Client, err = netip.ParseAddr(client); err != nil {
					return fmt.Errorf("--client %q: give an IP address", client)
				}
			}
			if live.on {
				return flows.follow(cmd, c, l, s, live, req)
			}
			answers, err := flows.print(cmd, c, l, s, req)
			if err != nil {
				return err
			}
			for _, a := range answers.Nodes {
				if a.Answer != nil && a.Answer.Total > len(a.Answer.Flows) {
					fmt.Fprintf(cmd.ErrOrStderr(), "orch: %s: the latest %d of %d flows (see --limit)\n", a.Hostname, len(a.Answer.Flows), a.Answer.Total)
				}
			}
			return nil
		},
	}
	f := cmd.Flags()
	l.DefineFormat(cmd)
	f.StringVar(&req.Service, "service", "", "only flows to a `service`, by its full name")
	f.StringVar(&client, "client", "", "only flows of a client with this IP `address`")
	f.StringVar(&req.Verdict, "verdict", "", "only flows with this `verdict`: delivered or forwarded-tunnel")
	f.IntVar(&req.Limit, "limit", 1000, "maximum number of flows per node")
	live.flags(cmd)
	s.Define(cmd, false)
	return cmd
}

func flowRows(list *api.NetFlows) (rows [][]string) {
	for _, f := range list.Flows {
		here := "ingress"
		switch {
		case f.Ingress && f.Serving:
			here = "both"
		case f.Serving:
			here = "backend"
		}
		rows = append(rows, []string{
			here, string(f.Protocol), f.Client.String(), f.Frontend.String(), f.Service, f.Backend.String(), f.Task, f.Verdict, f.State, f.Idle.String(),
		})
	}
	return rows
}

var drops = nodeTable[api.Empty, api.NetDrops]{
	own: api.CallNetDrops, all: api.CallAskDrops, rows: dropRows,
	heading: []string{"NODE", "REASON", "PACKETS", "BYTES", "MEANING", "LAST"},
	changed: func(row []string) (key, value string) {
		return fmt.Sprint(row[0], row[1], row[len(row)-2]), row[2] // a rule has a row for each call
	},
}

func newDropsCommand(c *cli.Daemon) *cobra.Command {
	l, s, live := &table.Flags{}, &cli.Scope{}, &follower{}
	cmd := &cobra.Command{
		Use:   "drops",
		Short: "Count dropped packets by reason, with the last packet of each",
		Long: `Count dropped packets by reason, with the last packet of each. For the rules of the network, further
rows name each caller and destination; they also count refused lookups of names.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if live.on {
				return drops.follow(cmd, c, l, s, live, &api.Empty{})
			}
			_, err := drops.print(cmd, c, l, s, &api.Empty{})
			return err
		},
	}
	l.DefineFormat(cmd)
	live.flags(cmd)
	s.Define(cmd, true)
	return cmd
}

func dropRows(list *api.NetDrops) (rows [][]string) {
	for _, d := range list.Drops {
		if d.Packets > 0 {
			rows = append(rows, []string{d.Reason, fmt.Sprint(d.Packets), fmt.Sprint(d.Bytes), d.Meaning, overview.Dropped(d.Last)})
		}
		for _, c := range list.Refused[d.Reason] {
			rows = append(rows, []string{d.Reason, fmt.Sprint(c.Count), "", c.Why(), humanize.Age(c.Last)})
		}
	}
	return rows
}

var traces = nodeTable[api.NetTraceRequest, api.NetTrace]{
	own: api.CallNetTrace, all: api.CallAskTrace, rows: traceRows,
	heading: []string{"NODE", "VERDICT", "FRONTEND", "SERVICE", "BACKEND", "TASK", "CHOSEN BY", "PATH", "RETURN"},
}

func newTraceCommand(c *cli.Daemon) *cobra.Command {
	l, s := &table.Flags{}, &cli.Scope{}
	cmd := &cobra.Command{
		Use:   "trace CLIENT[:PORT] [ADDRESS:]PORT[/udp]",
		Short: "Show what each node would do with a client's packet",
		Long: `Show what each node would do with a client's packet to a port: the frontend, the backend, and the
paths of packet and reply. Nothing is sent. Without ADDRESS, each node assumes its own address.
CLIENT can also be the address of a task; the task's node then has the answer.`,
		Example: `  orch net trace 203.0.113.9:51000 8080
  orch net trace 10.128.0.5 10.128.0.2:5432`,
		Args: cli.ExactArgs(2, "a client and a port, for example 203.0.113.9:51000 8080"),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := api.ParseTrace(args[0], args[1])
			if err != nil {
				return err
			}
			_, err = traces.print(cmd, c, l, s, req)
			return err
		},
	}
	l.DefineFormat(cmd)
	s.Define(cmd, true)
	return cmd
}

func traceRows(t *api.NetTrace) [][]string {
	backend, by := "", ""
	switch {
	case t.Backend.IsValid():
		backend, by = t.Backend.String(), "the table"
		if t.Remembered {
			by = "the flow"
		}
	case len(t.Candidates) > 0:
		backend = lists.Join(t.Candidates, func(b *api.NetBackend) string { return backendText(*b) + " " + percent(b.Share) })
	}
	return [][]string{{t.Verdict, t.Frontend, t.Service, backend, t.Task, by, t.Path, t.Return}}
}
