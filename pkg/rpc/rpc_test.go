package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

func TestErrorKeepsCodeAndText(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), nil)
	_, err := echo(t, c.node(t, api.RoleManager), n.addr, procFail)
	var e *api.Error
	if !errors.As(err, &e) || e.Code != api.CodeConflict || e.Message != "wrapped: port x is taken" {
		t.Errorf("got %v", err)
	}
}

func TestStoppedEngineIsNoInternalError(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), nil)
	if _, err := echo(t, c.node(t, api.RoleManager), n.addr, procNoEngine); api.CodeOf(err) != api.CodeUnavailable {
		t.Errorf("got %v with the code %s", err, api.CodeOf(err))
	}
}

// socketGroup returns a group to which this process may give a file.
func socketGroup(t testing.TB) *user.Group {
	t.Helper()
	group, err := user.LookupGroup("daemon")
	if os.Geteuid() != 0 {
		group, err = user.LookupGroupId(fmt.Sprint(os.Getegid()))
	}
	if err != nil {
		t.Fatal(err)
	}
	return group
}

// Root and the group may use the socket. Without such a group, only root may.
func TestSocketMode(t *testing.T) {
	group := socketGroup(t)
	for name, want := range map[string]struct {
		mode os.FileMode
		gid  string
	}{group.Name: {0o660, group.Gid}, "no-such-group-here": {0o600, fmt.Sprint(os.Getegid())}} {
		path := filepath.Join(t.TempDir(), "s")
		l, err := net.Listen("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		if err := shareSocket(path, name); err != nil {
			t.Error(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if gid := fmt.Sprint(info.Sys().(*syscall.Stat_t).Gid); info.Mode().Perm() != want.mode || gid != want.gid {
			t.Errorf("%s: mode %v, group %s; want %v, %s", name, info.Mode().Perm(), gid, want.mode, want.gid)
		}
		_ = l.Close()
	}
}

func TestLocalSocketNeedsNoCertificate(t *testing.T) {
	n := start(t, newCluster(t).node(t, api.RoleWorker), nil)
	client := NewLocalClient(n.socket)
	for {
		got, err := call(t, client, api.CallDeploy.Path)
		if err == nil {
			if got != "local x" {
				t.Fatalf("got %q", got)
			}
			return
		}
		if !strings.HasPrefix(err.Error(), "no orch daemon answers on ") || !strings.Contains(err.Error(), "is `orch daemon` running?") {
			t.Fatalf("the error does not help: %v", err)
		}
	}
}

// Only the errors of a server are *api.Error. After other errors callers try another node.
func TestUnreachable(t *testing.T) {
	_, err := echo(t, newCluster(t).node(t, api.RoleManager), "127.0.0.1:1", api.CallReport.Path)
	var e *api.Error
	if err == nil || errors.As(err, &e) || !strings.HasPrefix(err.Error(), "connect to 127.0.0.1:1: ") {
		t.Fatalf("got %v, want a connection error", err)
	}
}

func TestStream(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), nil)
	var got []string
	stop := errors.New("enough")
	err := Follow(deadline(t), NewPool(c.node(t, api.RoleManager)).Manager(n.addr), pingStream(procCount), &ping{"n"}, func(p *ping) error {
		got = append(got, p.Text)
		if len(got) == 3 {
			return stop
		}
		return nil
	})
	if !errors.Is(err, stop) || strings.Join(got, " ") != "n0 n1 n2" {
		t.Fatalf("got %v, %v", got, err)
	}
}

// forwarded maps procedures of a follower to procedures of its leader.
var forwarded = map[string]string{
	api.CallStreamState.Path: api.CallReport.Path, // which workers may call
	api.CallScale.Path:       api.CallDeploy.Path,
	"/f/Fail":                procFail,
	"/f/Count":               procCount,
}

func follower(t *testing.T, sec *Security, leader string) *node {
	peers := NewPool(sec)
	return start(t, sec, func(m *Mux) {
		for from, to := range forwarded {
			m.HandlePrefix(from, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if Hops(r) > 0 {
					WriteError(w, r, api.Errorf(api.CodeUnavailable, "forwarded twice"))
					return
				}
				r.URL.Path = to
				peers.Manager(leader).Forward(w, r)
			}))
		}
	})
}

// Forwarded calls have the identity and the rights of their original caller.
func TestForward(t *testing.T) {
	c := newCluster(t)
	leader := start(t, c.node(t, api.RoleManager), nil)
	f := follower(t, c.node(t, api.RoleManager), leader.addr)
	worker, manager := c.node(t, api.RoleWorker), c.node(t, api.RoleManager)
	if got, err := echo(t, worker, f.addr, api.CallStreamState.Path); err != nil || got != "worker "+string(worker.id())+" x" {
		t.Errorf("worker: %q, %v", got, err)
	}
	if got, err := echo(t, manager, f.addr, api.CallScale.Path); err != nil || got != "manager "+string(manager.id())+" x" {
		t.Errorf("manager: %q, %v", got, err)
	}
	if got, err := call(t, NewLocalClient(f.socket), api.CallScale.Path); err != nil || got != "manager "+string(f.id())+" x" {
		t.Errorf("local user of the follower: %q, %v", got, err)
	}
	if _, err := echo(t, manager, f.addr, "/f/Fail"); api.CodeOf(err) != api.CodeConflict || err.Error() != "wrapped: port x is taken" {
		t.Errorf("error: %v", err)
	}
	stop := errors.New("first")
	err := Follow(deadline(t), NewPool(manager).Manager(f.addr), pingStream("/f/Count"), &ping{"leader"}, func(p *ping) error {
		if p.Text != "leader0" {
			t.Errorf("stream: %q", p.Text)
		}
		return stop
	})
	if !errors.Is(err, stop) {
		t.Errorf("stream: %v", err)
	}
}

// A read is forwarded to another manager when the first one is down and does not answer.
func TestForwardRead(t *testing.T) {
	c := newCluster(t)
	gone, goneKnown := context.WithCancel(t.Context())
	hangs := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		m.HandlePrefix("/f/", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			goneKnown()
			<-r.Context().Done()
		}))
	})
	answers := start(t, c.node(t, api.RoleManager), nil)
	peers := NewPool(c.node(t, api.RoleManager))
	f := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		m.HandlePrefix(api.CallTasks.Path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			held, err := Hold(w, r)
			if err != nil {
				t.Error(err)
				return
			}
			if held.Try(w, func(w http.ResponseWriter, r *http.Request) {
				r.URL.Path = "/f/Hang"
				peers.Manager(hangs.addr).ForwardRead(gone, w, r)
			}) {
				t.Error("got an answer from the first manager")
			}
			if !held.Try(w, func(w http.ResponseWriter, r *http.Request) {
				r.URL.Path = api.CallReport.Path
				peers.Manager(answers.addr).ForwardRead(t.Context(), w, r)
			}) {
				t.Error("got no answer from the second manager")
			}
		}))
	})
	asks := c.node(t, api.RoleManager)
	if got, err := echo(t, asks, f.addr, api.CallTasks.Path); err != nil || got != "manager "+string(asks.id())+" x" {
		t.Errorf("%q, %v", got, err)
	}
}

// A stream refused with api.Undone can be forwarded to another manager, like a unary call.
func TestRetryRefusedStream(t *testing.T) {
	c := newCluster(t)
	refuses := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		m.HandlePrefix("/f/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			WriteError(w, r, api.NotDone("ask another"))
		}))
	})
	leader := start(t, c.node(t, api.RoleManager), nil)
	peers := NewPool(c.node(t, api.RoleManager))
	f := start(t, c.node(t, api.RoleManager), func(m *Mux) {
		m.HandlePrefix("/f/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			held, err := Hold(w, r)
			if err != nil {
				t.Error(err)
				return
			}
			if held.Try(w, peers.Manager(refuses.addr).Forward) {
				t.Error("the refusal counted as an answer")
				return
			}
			held.Try(w, func(w http.ResponseWriter, r *http.Request) {
				r.URL.Path = procCount
				peers.Manager(leader.addr).Forward(w, r)
			})
		}))
	})
	enough := errors.New("enough")
	err := Follow(deadline(t), NewPool(c.node(t, api.RoleManager)).Manager(f.addr), pingStream("/f/Count"), &ping{"x"}, func(*ping) error { return enough })
	if !errors.Is(err, enough) {
		t.Errorf("the stream: %v", err)
	}
}

// Hops counts each forwarding, so that managers can end a loop.
func TestHops(t *testing.T) {
	sec := newCluster(t).node(t, api.RoleManager)
	peers := NewPool(sec)
	var next string
	n := start(t, sec, func(m *Mux) {
		m.HandlePrefix("/f/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if Hops(r) == 2 {
				WriteError(w, r, api.Errorf(api.CodeConflict, "after two hops"))
				return
			}
			held, err := Hold(w, r)
			if err != nil {
				t.Error(err)
				return
			}
			held.Try(w, peers.Manager(next).Forward)
		}))
	})
	next = n.addr
	if _, err := echo(t, sec, n.addr, "/f/Echo"); err == nil || err.Error() != "after two hops" {
		t.Errorf("got %v", err)
	}
}

// When a manager stops, it answers calls in progress. Unprocessed calls are forwarded to another
// manager, so that no call fails.
func TestGracefulShutdown(t *testing.T) {
	need.Quiet(t) // the calls in progress must end within shutdownTime
	c := newCluster(t)
	other := start(t, c.node(t, api.RoleManager), nil)
	peers := NewPool(c.node(t, api.RoleManager))
	for range 4 {
		leader := start(t, c.node(t, api.RoleManager), nil)
		f := start(t, c.node(t, api.RoleManager), func(m *Mux) {
			m.HandlePrefix("/f/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.URL.Path = api.CallDeploy.Path
				held, err := Hold(w, r)
				if err != nil {
					t.Error(err)
				}
				if !held.Try(w, peers.Manager(leader.addr).Forward) {
					held.Try(w, peers.Manager(other.addr).Forward)
				}
			}))
		})
		var clients sync.WaitGroup
		for range 8 {
			client := NewPool(c.node(t, api.RoleManager)).Manager(f.addr)
			clients.Go(func() {
				for before := other.calls.Load(); other.calls.Load() < before+20; {
					if _, err := call(t, client, "/f/x"); err != nil {
						t.Error(err)
						return
					}
					if leader.calls.Load() > 50 {
						leader.stop()
					}
				}
			})
		}
		clients.Wait()
	}
}

// endsWith is a listener that closes with its context, like the API port.
type endsWith struct{ context.Context }

func (l endsWith) Accept() (net.Conn, error) { <-l.Done(); return nil, net.ErrClosed }
func (endsWith) Close() error                { return nil }
func (endsWith) Addr() net.Addr              { return &net.TCPAddr{} }

// serve shuts down without an error even if its listener closes first. That happens with many
// streams, which end before the shutdown starts.
func TestListenerClosesFirst(t *testing.T) {
	for range 20 {
		ctx, cancel := context.WithCancel(t.Context())
		for range 10_000 {
			context.AfterFunc(ctx, func() {})
		}
		go cancel()
		if err := serve(ctx, &http.Server{Handler: http.NotFoundHandler()}, endsWith{ctx}); err != nil {
			t.Fatal(err)
		}
	}
}
