package httpproxy

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// authTimeout limits the wait for the authentication server. Traefik has the same limit.
	authTimeout = 30 * time.Second
	// loopHeader (RFC 8586) marks requests to the authentication server. It reveals a loop: the
	// server's own route needs authentication too.
	loopHeader, loopValue = "Cdn-Loop", "orch-http"
)

func newAuthClient(addr netip.Addr) *http.Client {
	return &http.Client{
		Timeout:       authTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // for the user's browser
		Transport: &http.Transport{
			DialContext:         (&authDialer{fixed: addr}).dial,
			TLSHandshakeTimeout: 5 * time.Second,
			MaxIdleConnsPerHost: 64,
			IdleConnTimeout:     time.Minute,
			DisableCompression:  true, // the answer is the client's
		},
	}
}

// askFirst forwards only requests that the route's authentication server accepts. The server gets the
// headers that Traefik's ForwardAuth and Caddy's forward_auth send.
func (d *Door) askFirst(r *api.DoorRoute, next http.Handler) http.Handler {
	server := *r.ForwardAuth
	client := newAuthClient(r.AuthAddr)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(r.Header[loopHeader], loopValue) {
			answer(w, r, http.StatusLoopDetected, "The server that decides on requests is behind its own decision.")
			return
		}
		if _, _, dots := readings(r.URL.EscapedPath()); dots {
			// The server may know /public/../admin as public, and the task as admin.
			answer(w, r, http.StatusBadRequest, "Servers read this path in different ways. Remove the dots.")
			return
		}
		reply, err := ask(client, r, server.URL)
		if err != nil {
			if r.Context().Err() == nil {
				exchangeOf(r.Context()).failure = fmt.Errorf("the server of forward_auth does not answer: %w", err)
			}
			answer(w, r, http.StatusBadGateway, "The server that checks logins does not answer.")
			return
		}
		defer reply.Body.Close()
		if reply.StatusCode/100 != 2 {
			removeConnectionHeaders(reply.Header)
			maps.Copy(w.Header(), reply.Header)
			w.WriteHeader(reply.StatusCode)
			if _, err := io.Copy(w, reply.Body); err != nil && !errors.Is(err, http.ErrBodyNotAllowed) {
				panic(http.ErrAbortHandler) // the client or the server is gone: the answer must not look complete
			}
			return
		}
		for _, name := range server.Headers {
			name = http.CanonicalHeaderKey(name)
			removeAlike(r.Header, name) // the client may have forged it
			if values := reply.Header[name]; values != nil {
				r.Header[name] = values
			}
		}
		_, _ = io.CopyN(io.Discard, reply.Body, 64<<10) // keeps the connection
		reply.Body.Close()
		next.ServeHTTP(w, r)
	})
}

// ask sends the headers of a request to the server. X-Forwarded-For, -Host and -Proto are among them.
func ask(client *http.Client, r *http.Request, url string) (*http.Response, error) {
	ask, err := http.NewRequestWithContext(r.Context(), http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	ask.Header = r.Header.Clone()
	removeConnectionHeaders(ask.Header)
	ask.Header.Del("Expect") // the body stays here
	ask.Header.Set("X-Forwarded-Method", r.Method)
	ask.Header.Set("X-Forwarded-Uri", r.URL.RequestURI())
	ask.Header.Add(loopHeader, loopValue)
	return withValidStatus(client.Do(ask))
}
