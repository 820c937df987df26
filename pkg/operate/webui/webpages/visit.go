package webpages

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// view is a page of the cluster.
type view struct {
	template string // in views/
	load     func(*visit) (title string, data any, err error)
}

const (
	// firstAnswers is how long a rendering waits for answers that are not cached yet: see recent.
	firstAnswers = 150 * time.Millisecond
	// usageAge is the maximum age of the cached load before a refresh; slowAge applies to other answers.
	usageAge = 3 * time.Second
	slowAge  = 10 * time.Second
)

// visit is one rendering of a view. Templates use its exported fields.
type visit struct {
	address
	overview.Cluster
	Problems []overview.Problem
	Who      Visitor
	Place    string // Server.Name
	Data     any    // from view.load

	ctx      context.Context
	client   *rpc.Client
	recent   *recent
	deadline time.Time
	name     string    // of the object in the address
	number   string    // of the release in the address
	lastLine time.Time // of the log that the browser shows already

	loads map[api.ServiceID]*api.ServiceUsage // of Usage

	incomplete bool       // an answer is missing, and may arrive soon
	log        *logFilter // the output that follows the view; nil: none
}

func (s *Server) newVisit(ctx context.Context, r *http.Request, who Visitor, events []api.ClusterEvent) *visit {
	lastLine, _ := time.Parse(time.RFC3339Nano, r.Header.Get("Last-Line")) // zero without one
	return &visit{
		address: address{strings.TrimPrefix(r.URL.EscapedPath(), "/api/view"), r.URL.Query()},
		Cluster: overview.Cluster{Events: events}, Who: who, Place: s.Name,
		ctx: ctx, client: s.Client, recent: &s.recent, deadline: time.Now().Add(firstAnswers),
		name: r.PathValue("name"), number: r.PathValue("number"), lastLine: lastLine,
	}
}

// render returns the header and a view. A wrong address is a view too: its object may exist later.
func (v *visit) render(of view) (message, error) {
	if err := v.loadCluster(); err != nil {
		return message{}, err
	}
	title, data, err := of.load(v)
	if code := api.CodeOf(err); code == api.CodeNotFound || code == api.CodeInvalid {
		title, data, of.template = "Not found", err.Error(), "unknown"
	} else if err != nil {
		return message{}, err
	}
	v.Data = data
	m := message{Title: title + " · " + v.Place, Alarm: plain.Visible(overview.Alarm(v.Problems))}
	if m.Header, err = execute("header", v); err == nil {
		m.View, err = execute(of.template, v)
	}
	return m, err
}

// loadCluster gets what all views need. Views work without the load.
func (v *visit) loadCluster() error {
	nodes, err := ask(v, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return err
	}
	services, err := ask(v, api.CallServices, &api.ServicesRequest{Problems: true})
	if err != nil {
		return err
	}
	v.Nodes, v.Services, v.Found = nodes.Nodes, services.Services, services.Problems
	v.Usage, _ = lately(v, api.CallUsage, &api.UsageRequest{}, usageAge)
	v.Cluster = *overview.Observed(&v.Cluster)
	v.loads = make(map[api.ServiceID]*api.ServiceUsage, len(v.Usage.Services))
	for i := range v.Usage.Services {
		v.loads[v.Usage.Services[i].ID] = &v.Usage.Services[i]
	}
	v.Problems = overview.Problems(&v.Cluster)
	return nil
}

// forPages returns the context for the calls behind the pages. The manager answers by itself, and without passwords:
// all visitors share the answers, and the page on managers calls with the access of the local socket.
func forPages(ctx context.Context) context.Context {
	return rpc.WithoutPasswords(rpc.WithRead(ctx, api.ReadStale))
}

// ask calls a procedure that the manager answers by itself.
func ask[Req, Res any](v *visit, procedure api.UnaryCall[Req, Res], req *Req) (*Res, error) {
	return rpc.Do(v.ctx, v.client, procedure, req)
}

// problem returns the problem of an object, or nil.
func (v *visit) problem(kind api.Kind, name string) *overview.Problem {
	return find(v.Problems, func(p *overview.Problem) bool { return p.Kind == kind && p.Name == name })
}

// Admin reports whether the visitor may change the cluster.
func (v *visit) Admin() bool { return v.Who.mayChange() == nil }

func unknownView(v *visit) (string, any, error) {
	return "", nil, api.Errorf(api.CodeNotFound, "no page has the address %s", v.path)
}

// find returns the first matching element, or nil.
func find[T any](list []T, matches func(*T) bool) *T {
	for i := range list {
		if matches(&list[i]) {
			return &list[i]
		}
	}
	return nil
}

// contains reports whether one of the texts contains what a visitor searches for, in any case.
func contains(search string, texts ...string) bool {
	search = strings.ToLower(strings.TrimSpace(search))
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), search) })
}

// address is the URL of a view. It has all choices of the visitor, so a shared link shows the same view.
type address struct {
	path  string
	query url.Values
}

// Get returns a parameter.
func (a address) Get(key string) string { return a.query.Get(key) }

// With returns the address with another value of a parameter.
func (a address) With(key, value string) string {
	query := url.Values{key: {value}}
	for k := range a.query {
		if k != key && a.Get(k) != "" {
			query.Set(k, a.Get(k))
		}
	}
	return a.path + "?" + query.Encode()
}
