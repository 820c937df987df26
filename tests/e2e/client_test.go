package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// vantage is a network namespace from which tests connect.
type vantage struct {
	netns  string
	strict bool // see lossless
}

// lossless returns a vantage whose TCP connections fail if their first SYN got no answer. Kernels answer a SYN without
// waiting for a process, so this finds lost packets, however slow the machine is.
func (v vantage) lossless() vantage {
	v.strict = true
	return v
}

// outside returns the lab's client.
func (c *cluster) outside() vantage { return c.on(lab.ClientName) }

// on returns a node or the client.
func (c *cluster) on(member string) vantage {
	path, err := c.Namespace(member)
	if err != nil {
		panic(err) // unknown node: an error in the test
	}
	return vantage{netns: path}
}

// inside returns a task's namespace.
func (c *cluster) inside(t *testing.T, task api.TaskEntry) vantage {
	t.Helper()
	path, err := c.engine.netns(t.Context(), task.Status.ContainerID)
	if err != nil {
		t.Fatal(err)
	}
	return vantage{netns: path}
}

// awaitProbe waits until the probe in a task answers. A task without known ports is ready before it listens.
func (c *cluster) awaitProbe(t *testing.T, task api.TaskEntry) {
	t.Helper()
	from := c.inside(t, task)
	await(t, patience, task.Name()+" listens", func() error {
		_, err := from.whoami("127.0.0.1:8080")
		return err
	})
}

// dial connects; the address is numeric.
func (v vantage) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var conn net.Conn
	began := time.Now()
	err := v.in(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	if err == nil && v.strict && time.Since(began) >= answeredWithin {
		return limitLostSYNs(conn, 0)
	}
	return conn, err
}

// answeredWithin is less than the second after which a kernel repeats a SYN without an answer. It also repeats one after
// 10 ms, if the task has answered with the ACK of an earlier connection from the same port, through another node.
const answeredWithin = 900 * time.Millisecond

var errLostSYN = errors.New("the SYN or its answer was lost")

// limitLostSYNs returns a connection that was just opened. If it had to repeat its SYN too often, it is closed instead.
func limitLostSYNs(conn net.Conn, most uint32) (net.Conn, error) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn, nil
	}
	lost, err := retransmissions(tcp)
	if err == nil && lost > most {
		err = fmt.Errorf("connect from %s: %w %d times", conn.LocalAddr(), errLostSYN, lost)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func retransmissions(conn *net.TCPConn) (uint32, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var info *unix.TCPInfo
	var infoErr error
	err = raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err := errors.Join(err, infoErr); err != nil {
		return 0, fmt.Errorf("read TCP_INFO: %w", err)
	}
	return info.Total_retrans, nil
}

// in runs fn in the namespace.
func (v vantage) in(fn func() error) error { return netdev.Do(v.netns, fn) }

// http returns a client that opens a new connection for each request. timeout limits each
// request.
func (v vantage) http(timeout time.Duration) *http.Client {
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: v.dial}}
}

// fetch returns the body of a URL, which must answer with status 200.
func fetch(client *http.Client, url string) ([]byte, error) {
	resp, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", url, err)
	}
	if resp.StatusCode != http.StatusOK {
		return body, fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return body, nil
}

// get returns the decoded JSON response of a URL.
func get[T any](client *http.Client, url string) (T, error) {
	var value T
	body, err := fetch(client, url)
	if err == nil {
		err = json.Unmarshal(body, &value)
	}
	return value, err
}

// identity is what replicas report about themselves and about the client that they see.
type identity struct {
	Replica string `json:"replica"`
	Version string `json:"version"`
	Client  string `json:"client"`
}

// requestTime limits a request when nothing is broken. It allows several retransmissions on
// a busy machine.
const requestTime = 20 * time.Second

// whoami returns the replica that answers at an address over TCP. An error names the
// client's address and port for `orch net flows`.
func (v vantage) whoami(addr string) (identity, error) {
	var from atomic.Value
	from.Store("not connected")
	client := &http.Client{Timeout: requestTime, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := v.dial(ctx, network, addr)
			if err == nil {
				from.Store("connected from " + conn.LocalAddr().String())
			}
			return conn, err
		},
	}}
	id, err := get[identity](client, "http://"+addr+"/whoami")
	if err != nil {
		err = fmt.Errorf("%w (%v, at %s)", err, from.Load(), time.Now().Format(time.StampMilli))
	}
	return id, err
}

// whoamiUDP does the same over UDP, with one datagram.
func (v vantage) whoamiUDP(ctx context.Context, addr string) (identity, error) {
	var id identity
	conn, err := v.dial(ctx, "udp", addr)
	if err != nil {
		return id, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(requestTime)); err != nil {
		return id, err
	}
	if _, err := conn.Write([]byte("who?")); err != nil {
		return id, err
	}
	buffer := make([]byte, 2048)
	n, err := conn.Read(buffer)
	if err != nil {
		return id, err
	}
	return id, json.Unmarshal(buffer[:n], &id)
}

// atATime is the number of concurrent requests of a tally.
const atATime = 8

// tally sends n requests, each over a new connection, and counts the answers by replica.
func (v vantage) tally(ask func() (identity, error), n int) (map[string]int, error) {
	var mu sync.Mutex
	var errs []error
	count := map[string]int{}
	todo := make(chan struct{})
	var workers sync.WaitGroup
	for range atATime {
		workers.Go(func() {
			for range todo {
				id, err := ask()
				mu.Lock()
				if err != nil {
					errs = append(errs, err)
				} else {
					count[id.Replica]++
				}
				mu.Unlock()
			}
		})
	}
	for range n {
		todo <- struct{}{}
	}
	close(todo)
	workers.Wait()
	if len(errs) > 0 {
		return count, fmt.Errorf("%d of %d requests failed: %w", len(errs), n, errors.Join(errs[:min(len(errs), 5)]...))
	}
	return count, nil
}

// balanced checks that each task got its share of n connections.
func balanced(t *testing.T, where string, count map[string]int, tasks []api.TaskEntry, low, high float64) {
	t.Helper()
	total := 0
	for _, n := range count {
		total += n
	}
	shares := ""
	for _, task := range tasks {
		share := float64(count[replica(task)]) / float64(total)
		shares += fmt.Sprintf(" %s (%s) %.1f %%", task.Name(), task.NodeName, 100*share)
		if share < low || share > high {
			t.Errorf("%s: %s got %.1f %% of %d connections, want %.0f to %.0f %%", where, task.Name(), 100*share, total, 100*low, 100*high)
		}
	}
	t.Logf("%s, %d connections:%s", where, total, shares)
	if len(count) != len(tasks) {
		t.Errorf("%s: %d replicas answered, want %d: %v", where, len(count), len(tasks), count)
	}
}
