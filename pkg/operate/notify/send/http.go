package send

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/plan/news"
)

// maxRetryAfter bounds the pause that a server can ask for.
const maxRetryAfter = time.Hour

// call delivers a message by HTTP. It follows no redirect: the next server would learn the secret.
func (t *Target) call(ctx context.Context, u *url.URL, config *tls.Config, m *news.Message) (string, *Error) {
	r, err := t.request(u, m)
	if err != nil {
		return "", &Error{Reason: "cannot encode the message", Refused: true}
	}
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(wrote httptrace.WroteRequestInfo) { sent.Store(wrote.Err == nil) }})
	req, err := http.NewRequestWithContext(ctx, r.method, u.String(), bytes.NewReader(r.body))
	if err != nil {
		return "", &Error{Reason: "the URL is not valid"}
	}
	req.Header = r.header
	req.Header.Set("User-Agent", "orch")
	client := http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	res, err := client.Do(req)
	if err != nil {
		return "", &Error{Reason: cmp.Or(networkError(err), "the server does not answer with "+strings.ToUpper(u.Scheme)), Unanswered: sent.Load()}
	}
	defer res.Body.Close()
	status := strings.TrimSpace(fmt.Sprintf("%d %s", res.StatusCode, http.StatusText(res.StatusCode)))
	if res.StatusCode/100 == 2 {
		return status, nil
	}
	failure := &Error{Reason: "the server answers " + status, RetryAfter: retryAfter(res.Header.Get("Retry-After"), time.Now())}
	switch code := res.StatusCode; {
	case code/100 == 3:
		failure.Reason += "; orch follows no redirect, so give the final URL"
	case code == http.StatusBadRequest, code == http.StatusRequestEntityTooLarge, code == http.StatusUnprocessableEntity:
		failure.Reason, failure.Refused = failure.Reason+"; check that it expects the type "+string(t.Type), true
	case code == http.StatusUnauthorized, code == http.StatusForbidden, code == http.StatusNotFound, code == http.StatusGone:
		failure.Reason += "; the URL is wrong, or was revoked"
	}
	return "", failure
}

// retryAfter reads seconds or a date. Discord's seconds may have a fraction.
func retryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseFloat(header, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	}
	if date, err := http.ParseTime(header); err == nil {
		return min(max(date.Sub(now), 0), maxRetryAfter)
	}
	return 0
}
