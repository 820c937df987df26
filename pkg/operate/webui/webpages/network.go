package webpages

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// networkView shows who talks to whom and which packets were dropped, and traces a client.
func networkView(v *visit) (string, any, error) {
	flows := v.talks()
	return "Network", struct {
		Map   callMap
		Talks talks
		Drops drops
		Trace *trace
	}{v.callMap(flows), flows, v.drops(), v.trace()}, nil
}

// asked says how complete the nodes' answers are.
type asked struct {
	Err    error
	Silent string // hostnames
}

// askNodes calls each for the recent answer of each node.
func askNodes[Req, Res any](v *visit, procedure api.UnaryCall[api.Ask[Req], api.Answers[Res]], req Req, each func(hostname string, answer *Res)) asked {
	answers, err := lately(v, procedure, &api.Ask[Req]{Request: req}, slowAge)
	var silent []string
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			silent = append(silent, a.Hostname)
		} else {
			each(a.Hostname, a.Answer)
		}
	}
	return asked{err, strings.Join(silent, ", ")}
}

// talks counts the flows that the kernels track, by pair of services.
type talks struct {
	asked
	Pairs          []*talk
	Counted, Total int // flows; nodes send only their latest
}

type talk struct {
	From, To     string // services; From is empty for clients outside the cluster
	Port         uint16
	Protocol     api.Protocol
	Clients      map[netip.Addr]bool
	Open, Recent int     // flows; Recent includes Open
	Share        float64 // of the largest Recent
}

func (v *visit) talks() (t talks) {
	tasks, err := lately(v, api.CallTasks, &api.TasksRequest{}, slowAge)
	if err != nil { // each task would be counted as a client outside
		return talks{asked: asked{Err: err}}
	}
	services := make(map[netip.Addr]string)
	for i := range tasks.Tasks {
		if task := &tasks.Tasks[i]; task.Endpoint.State != api.EndpointGone || services[task.Endpoint.Addr] == "" {
			services[task.Endpoint.Addr] = task.ServiceName
		}
	}
	type pair struct {
		from, to string
		port     uint16
		protocol api.Protocol
	}
	pairs := make(map[pair]*talk)
	t.asked = askNodes(v, api.CallAskFlows, api.NetFlowsRequest{}, func(_ string, list *api.NetFlows) {
		t.Counted, t.Total = t.Counted+len(list.Flows), t.Total+list.Total
		for _, f := range list.Flows {
			key := pair{services[f.Client.Addr()], cmp.Or(f.Service, f.Frontend.Addr().String()), f.Frontend.Port(), f.Protocol}
			if only := v.Get("service"); !f.Ingress || only != "" && only != key.from && only != key.to {
				continue // the backend's node tracks the flow too
			}
			if pairs[key] == nil {
				pairs[key] = &talk{From: key.from, To: key.to, Port: key.port, Protocol: key.protocol, Clients: make(map[netip.Addr]bool)}
				t.Pairs = append(t.Pairs, pairs[key])
			}
			pairs[key].add(&f)
		}
	})
	slices.SortFunc(t.Pairs, func(a, b *talk) int {
		return cmp.Or(b.Recent-a.Recent, cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Port, b.Port))
	})
	t.Pairs = t.Pairs[:min(len(t.Pairs), maxRows)]
	for _, p := range t.Pairs {
		p.Share = float64(p.Recent) / float64(t.Pairs[0].Recent)
	}
	return t
}

func (t *talk) add(f *api.NetFlow) {
	t.Clients[f.Client.Addr()] = true
	t.Recent++
	if f.State != label.FlowClosing && f.State != label.FlowClosed {
		t.Open++
	}
}

// drops has the dropped packets of each node and reason, the latest first.
type drops struct {
	asked
	Rows []drop
}

type drop struct {
	api.NetDrop
	Node, Example string
	Calls         []api.NetCall
}

func (v *visit) drops() (d drops) {
	d.asked = askNodes(v, api.CallAskDrops, api.Empty{}, func(node string, list *api.NetDrops) {
		for _, reason := range list.Drops {
			if calls := list.Refused[reason.Reason]; reason.Packets > 0 || len(calls) > 0 {
				d.Rows = append(d.Rows, drop{reason, node, overview.Dropped(reason.Last), calls})
			}
		}
	})
	slices.SortStableFunc(d.Rows, func(a, b drop) int {
		return cmp.Compare(cmp.Or(a.Last, &api.NetExample{}).Ago, cmp.Or(b.Last, &api.NetExample{}).Ago)
	})
	d.Rows = d.Rows[:min(len(d.Rows), maxRows)]
	return d
}

// trace is what each node would do with a client's packet.
type trace struct {
	asked
	Rows []traceRow
}

type traceRow struct {
	*api.NetTrace
	Node string
}

// trace returns nil if the visitor has asked for none.
func (v *visit) trace() *trace {
	client, to := strings.TrimSpace(v.Get("client")), strings.TrimSpace(v.Get("to"))
	if client == "" && to == "" {
		return nil
	}
	req, err := api.ParseTrace(client, to)
	if err != nil {
		return &trace{asked: asked{Err: err}}
	}
	t := &trace{}
	t.asked = askNodes(v, api.CallAskTrace, *req, func(node string, answer *api.NetTrace) {
		t.Rows = append(t.Rows, traceRow{answer, node})
	})
	return t
}
