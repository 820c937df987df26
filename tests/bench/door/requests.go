package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/tests/bench/figures"
)

var smallLoads = []load{
	{"request, HTTP/1.1", keptHTTP, likeReleased},
	{"request, HTTPS", keptHTTPS, likeReleased},
	{"request, HTTP/2", keptHTTP2, likeReleased},
	{"new TLS connection with a request", newConnections, nil},
}

// requests measures the CPU time per small request.
func requests(ctx context.Context, out *figures.Report, b *bench) error {
	return b.compare(ctx, out, helloServer, smallLoads)
}

func keptHTTP(ctx context.Context, b *bench, c contender) (int, error) {
	return kept(ctx, b, c.http, "http", "--h1")
}

func keptHTTPS(ctx context.Context, b *bench, c contender) (int, error) {
	return kept(ctx, b, c.https, "https", "--h1")
}

func keptHTTP2(ctx context.Context, b *bench, c contender) (int, error) {
	return kept(ctx, b, c.https, "https")
}

// kept sends requests over kept connections, one at a time over each. Their number is fixed: with a duration,
// h2load sometimes never ends on a busy machine.
func kept(ctx context.Context, b *bench, port int, scheme string, args ...string) (int, error) {
	report, err := h2load(ctx, port, scheme, append(args, "-c", strconv.Itoa(b.connections), "-n", strconv.Itoa(b.requests))...)
	if err != nil {
		return 0, err
	}
	return parseH2load(report)
}

// h2load sends requests to a port of the proxies' machine, and returns its report.
func h2load(ctx context.Context, port int, scheme string, args ...string) (string, error) {
	args = append(args, "--connection-inactivity-timeout", patience.String(),
		fmt.Sprintf("--connect-to=%s:%d", proxiesAddr, port), fmt.Sprintf("%s://%s:%d/", scheme, host, port))
	out, err := exec.CommandContext(ctx, "h2load", args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("h2load: %w: %s", err, out)
	}
	return string(out), nil
}

var h2loadRequests = regexp.MustCompile(`(\d+) succeeded, (\d+) failed, (\d+) errored, (\d+) timeout`)

// parseH2load returns the number of successful requests in the report of h2load.
func parseH2load(report string) (int, error) {
	match := h2loadRequests.FindStringSubmatch(report)
	if match == nil || match[1] == "0" || strings.Join(match[2:], "") != "000" {
		return 0, fmt.Errorf("h2load: requests failed: %s", report)
	}
	return strconv.Atoi(match[1])
}

// newConnections opens TLS connections without resumption, and sends a request over each.
func newConnections(ctx context.Context, b *bench, c contender) (int, error) {
	var answered atomic.Int64
	until := time.Now().Add(b.time)
	group, ctx := errgroup.WithContext(ctx)
	for range b.connections {
		group.Go(func() error {
			for (time.Now().Before(until) || answered.Load() == 0) && ctx.Err() == nil {
				if err := oneRequest(ctx, c, b.tls); err != nil {
					return err
				}
				answered.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	return int(answered.Load()), err
}

func oneRequest(ctx context.Context, c contender, config *tls.Config) error {
	conn, err := dialTLS(ctx, c, config)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", host); err != nil {
		return err
	}
	answer, err := io.ReadAll(conn)
	if err != nil {
		return err
	}
	if !bytes.HasPrefix(answer, []byte("HTTP/1.1 200 ")) {
		return fmt.Errorf("unexpected answer %q", answer)
	}
	return nil
}

// patience is the time in which a contender must answer.
const patience = 30 * time.Second

// dialTLS opens a TLS connection that can be used for the time of patience.
func dialTLS(ctx context.Context, c contender, config *tls.Config) (net.Conn, error) {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: patience}, Config: config}
	conn, err := dialer.DialContext(ctx, "tcp", c.address(c.https))
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(patience))
}
