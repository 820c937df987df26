package http1

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"testing"
	"time"
)

// noticedBody is an empty body that tells of its first read.
type noticedBody chan struct{}

func (b noticedBody) Read([]byte) (int, error) {
	select {
	case b <- struct{}{}:
	default:
	}
	return 0, io.EOF
}

// A proxy passes "100 Continue" on before the body is read. Otherwise its client would get that status twice.
func TestContinueIsPassedOnFirst(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) }))
	defer server.Close()
	body := make(noticedBody, 1)
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(int, textproto.MIMEHeader) error {
		select {
		case <-body:
			t.Error("the body was read before the trace had ended")
		case <-time.After(100 * time.Millisecond):
		}
		return nil
	}})
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, body)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Expect", "100-continue")
	request.TransferEncoding, request.Close = []string{"chunked"}, true
	client := &Client{ContinueTimeout: time.Minute, IdleTimeout: time.Minute, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}}
	response, err := client.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
}
