package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

// engine is a client of the engine that keeps the fields which this program does not know.
type engine struct {
	transport *http.Transport
	proxy     *httputil.ReverseProxy
	known     atomic.Pointer[description]
}

// description is what an engine says about its API.
type description struct {
	min, max dialect.Version
	header   http.Header // the engineHeaders
	until    time.Time   // when to ask again
}

// engineHeaders are in each of the engine's responses.
var engineHeaders = []string{"Api-Version", "Docker-Experimental", "Ostype", "Server"}

func newEngine(to Engine) *engine {
	// An open connection would reach an engine that is stopping.
	e := &engine{transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return to.Dial(ctx) },
		DisableKeepAlives: true, DisableCompression: true,
	}}
	e.proxy = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery = "http", "docker", r.In.URL.RawQuery
		},
		Transport: e, FlushInterval: -1,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { dialect.WriteError(w, err) },
		ErrorLog:     log.New(io.Discard, "", 0), // clients hang up on streams all the time
	}
	e.known.Store(&description{min: dialect.Oldest, max: newest, header: http.Header{"Api-Version": {newest.String()}}})
	return e
}

// RoundTrip sends a request to the engine, and notices that the engine has been upgraded.
func (e *engine) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := e.transport.RoundTrip(r)
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "the Docker Engine of this node does not answer (is it running?): %v", err)
	}
	if known, now := *e.known.Load(), res.Header.Get("Api-Version"); now != "" && now != known.max.String() {
		known.until = time.Time{}
		e.known.Store(&known)
	}
	return res, nil
}

// handOn lets the engine answer a request.
func (e *engine) handOn(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).EnableFullDuplex() // a build answers while its context still arrives
	e.proxy.ServeHTTP(w, r)
}

// describe returns the engine's versions. If the engine does not answer, the last known ones stay: Swarm's routes
// work without it.
func (e *engine) describe(ctx context.Context) *description {
	known := *e.known.Load()
	if time.Now().Before(known.until) {
		return &known
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	var version struct{ APIVersion, MinAPIVersion string }
	header, err := e.call(ctx, http.MethodGet, "/version", nil, &version)
	known.until = time.Now().Add(10 * time.Second)
	if err == nil {
		known = description{header: http.Header{}, until: time.Now().Add(time.Minute)}
		known.min, _ = dialect.SplitPath("/v"+version.MinAPIVersion+"/", dialect.Oldest)
		known.max, _ = dialect.SplitPath("/v"+version.APIVersion+"/", newest)
		for _, name := range engineHeaders {
			known.header[name] = header[name]
		}
	}
	e.known.Store(&known)
	return &known
}

// versioned returns the path of a route in the engine's version that is nearest to the request's.
func (e *engine) versioned(r *http.Request, route string) string {
	v, known := dialect.VersionOf(r), e.known.Load()
	if v.Before(known.min) {
		v = known.min
	} else if known.max.Before(v) {
		v = known.max
	}
	return "/v" + v.String() + route
}

// open sends a request without a body. A refusal of the engine becomes an error with the same status and message.
func (e *engine) open(ctx context.Context, method, path string, query url.Values) (*http.Response, error) {
	target := url.URL{Scheme: "http", Host: "docker", Path: path, RawQuery: query.Encode()}
	req, err := http.NewRequestWithContext(ctx, method, target.String(), nil)
	if err != nil {
		return nil, err
	}
	res, err := e.RoundTrip(req)
	if err != nil || res.StatusCode == http.StatusOK {
		return res, err
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(res.Body, dialect.MaxBody))
	var refusal struct{ Message string }
	_ = json.Unmarshal(text, &refusal) // some refusals are plain text
	message := cmp.Or(refusal.Message, strings.TrimSpace(string(text)))
	if res.StatusCode == http.StatusNotFound {
		return nil, api.Errorf(api.CodeNotFound, "%s", message)
	}
	return nil, dialect.Errorf(res.StatusCode, "%s", message)
}

// call is open for an answer in JSON.
func (e *engine) call(ctx context.Context, method, path string, query url.Values, answer any) (http.Header, error) {
	res, err := e.open(ctx, method, path, query)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if err := json.NewDecoder(res.Body).Decode(answer); err != nil {
		return nil, fmt.Errorf("read the engine's answer to %s: %w", path, err)
	}
	return res.Header, nil
}

// get asks the engine for a part of the answer to r.
func get[T any](e *engine, r *http.Request, route string, query url.Values) (answer T, err error) {
	_, err = e.call(r.Context(), http.MethodGet, e.versioned(r, route), query, &answer)
	return answer, err
}

// withoutFilters returns the request's query with these filters, except for some keys.
func withoutFilters(r *http.Request, filters dialect.Filters, keys ...string) url.Values {
	sets := map[string]map[string]bool{}
	for key, values := range filters {
		sets[key] = map[string]bool{}
		for _, value := range values {
			sets[key][value] = true
		}
	}
	for _, key := range keys {
		delete(sets, key)
	}
	query := r.URL.Query()
	query.Set("filters", string(encode(sets)))
	return query
}
