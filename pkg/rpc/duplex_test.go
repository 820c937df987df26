package rpc

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	procDuplex = "/t/Duplex"
	procStuck  = "/t/Stuck"
	procRelay  = "/t/Relay"
)

// duplexes are procedures for the tests. Duplex sends back what it receives, until the client has
// finished. Stuck receives nothing. Each reports its end.
func duplexes(ended chan<- error) func(*Mux) {
	return func(m *Mux) {
		ServeDuplex(m, pingDuplex(procDuplex), func(_ context.Context, req *ping, d *Duplex) error {
			if req.Text == "fail" {
				return api.Errorf(api.CodeConflict, "no")
			}
			for {
				f, err := d.Receive()
				if err != nil {
					ended <- err
					return err
				}
				if f.Kind == 2 {
					return nil
				}
				if err := d.Send(f); err != nil {
					return err
				}
			}
		})
		ServeDuplex(m, pingDuplex(procStuck), func(ctx context.Context, _ *ping, d *Duplex) error {
			if err := d.Send(&Frame{Kind: 1}); err != nil {
				return err
			}
			<-ctx.Done()
			ended <- ctx.Err()
			return ctx.Err()
		})
	}
}

// Megabytes pass in both directions at the same time, through a unix socket, a TLS connection, and a
// manager that relays them.
func TestDuplex(t *testing.T) {
	c := newCluster(t)
	ended := make(chan error, 10)
	far := start(t, c.node(t, api.RoleManager), duplexes(ended))
	near := c.node(t, api.RoleManager)
	relay := start(t, near, func(m *Mux) {
		duplexes(ended)(m)
		ServeDuplex(m, pingDuplex(procRelay), func(ctx context.Context, req *ping, d *Duplex) error {
			to, err := Open(ctx, NewPool(near).Manager(far.addr), pingDuplex(procDuplex), req)
			if err != nil {
				return err
			}
			return Relay(ctx, d, to)
		})
	})
	local := NewLocalClient(relay.socket)
	awaitSocket(t, local)
	for name, open := range map[string]func(string) (*Duplex, error){
		"socket": func(text string) (*Duplex, error) {
			return Open(deadline(t), local, pingDuplex(procDuplex), &ping{text})
		},
		"TLS": func(text string) (*Duplex, error) {
			return Open(deadline(t), NewPool(near).Manager(far.addr), pingDuplex(procDuplex), &ping{text})
		},
		"relay": func(text string) (*Duplex, error) {
			return Open(deadline(t), local, pingDuplex(procRelay), &ping{text})
		},
	} {
		t.Run(name, func(t *testing.T) {
			sent, got := make([]byte, 8<<20), sha256.New()
			_, _ = rand.Read(sent)
			d, err := open("x")
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			go func() {
				_, _ = io.Copy(d.Writer(1), bytes.NewReader(sent))
				_ = d.Send(&Frame{Kind: 2})
			}()
			for {
				f, err := d.Receive()
				if err == io.EOF {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				got.Write(f.Data)
			}
			if want := sha256.Sum256(sent); !bytes.Equal(got.Sum(nil), want[:]) {
				t.Error("other data came back")
			}
			d, err = open("fail")
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			if _, err := d.Receive(); api.CodeOf(err) != api.CodeConflict || err.Error() != "no" {
				t.Errorf("a refusal: %v", err)
			}
		})
	}
}

func awaitSocket(t *testing.T, local *Client) {
	t.Helper()
	for ctx := deadline(t); ; {
		_, err := Do(ctx, local, pingCall(api.CallReport.Path), &ping{})
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// When one end disappears, the other one learns of it, also behind a relay.
func TestDuplexEnds(t *testing.T) {
	c := newCluster(t)
	ended := make(chan error, 10)
	far := start(t, c.node(t, api.RoleManager), duplexes(ended))
	near := c.node(t, api.RoleManager)
	relay := start(t, near, func(m *Mux) {
		ServeDuplex(m, pingDuplex(procRelay), func(ctx context.Context, req *ping, d *Duplex) error {
			to, err := Open(ctx, NewPool(near).Manager(far.addr), pingDuplex(procStuck), req)
			if err != nil {
				return err
			}
			return Relay(ctx, d, to)
		})
	})
	client := NewPool(c.node(t, api.RoleManager)).Manager(relay.addr)
	open := func() *Duplex {
		d, err := Open(deadline(t), client, pingDuplex(procRelay), &ping{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := d.Receive(); err != nil {
			t.Fatal(err)
		}
		return d
	}
	open().Close()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the server was not told")
		}
	case <-deadline(t).Done():
		t.Fatal("the server waits for a client that is gone")
	}
	d := open()
	defer d.Close()
	far.stop()
	if _, err := d.Receive(); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("the server is gone, and the client got %v", err)
	}
}

// A client that waits for a silent server can give up.
func TestDuplexCancelled(t *testing.T) {
	c, ended := newCluster(t), make(chan error, 1)
	n := start(t, c.node(t, api.RoleManager), duplexes(ended))
	ctx, cancel := context.WithCancel(deadline(t))
	d, err := Open(ctx, NewPool(c.node(t, api.RoleManager)).Manager(n.addr), pingDuplex(procStuck), &ping{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.Receive(); err != nil {
		t.Fatal(err)
	}
	received := make(chan error, 1)
	go func() {
		_, err := d.Receive()
		received <- err
	}()
	time.Sleep(50 * time.Millisecond) // so that it most likely waits already
	cancel()
	for what, end := range map[string]chan error{"client": received, "server": ended} {
		select {
		case err := <-end:
			if err == nil {
				t.Errorf("the %s noticed nothing", what)
			}
		case <-time.After(time.Minute):
			t.Errorf("the %s still waits", what)
		}
	}
}

// A receiver that takes nothing stops the sender, and delays no other call to the same node.
func TestDuplexBackpressure(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), duplexes(make(chan error, 10)))
	client := NewPool(c.node(t, api.RoleManager)).Manager(n.addr)
	d, err := Open(deadline(t), client, pingDuplex(procStuck), &ping{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Receive(); err != nil {
		t.Fatal(err)
	}
	progress, stopped := make(chan int), make(chan struct{})
	go func() {
		defer close(stopped)
		for sent := 0; d.Send(&Frame{1, make([]byte, 64<<10)}) == nil; {
			sent += 64 << 10
			progress <- sent
		}
	}()
	sent := 0
	for waits := false; !waits; {
		select {
		case sent = <-progress:
			if sent > 16<<20 {
				t.Fatal("the sender is not stopped: 16 MB wait somewhere")
			}
		case <-time.After(time.Second):
			waits = true
		}
	}
	large := &ping{strings.Repeat("x", 2<<20)} // more than a connection's window
	if got, err := Do(deadline(t), client, pingCall(api.CallReport.Path), large); err != nil || !strings.HasSuffix(got.Text, large.Text) {
		t.Errorf("another call, after %d bytes wait: %v", sent, err)
	}
	d.Close()
	for {
		select {
		case <-progress:
		case <-stopped:
			return
		case <-deadline(t).Done():
			t.Fatal("the sender waits for a stream that has ended")
		}
	}
}

// An older daemon has no such procedure, and says so before the stream has ended.
func TestProcedureOfANewerVersion(t *testing.T) {
	c := newCluster(t)
	n := start(t, c.node(t, api.RoleManager), nil)
	client := NewPool(c.node(t, api.RoleManager)).Manager(n.addr)
	d, err := Open(deadline(t), client, pingDuplex("/t/New"), &ping{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.Receive(); !errors.Is(err, ErrUnknownProcedure) {
		t.Errorf("a stream: %v", err)
	}
	if _, err := Do(deadline(t), client, pingCall("/t/New"), &ping{}); !errors.Is(err, ErrUnknownProcedure) {
		t.Errorf("a call: %v", err)
	}
}

// A call within the process has the caller of its context, and errors keep their code.
func TestHandlerClient(t *testing.T) {
	m := NewMux()
	Serve(m, pingCall("/t/Who"), func(ctx context.Context, p *ping) (*ping, error) {
		if p.Text == "" {
			return nil, api.Errorf(api.CodeNotFound, "nothing")
		}
		return &ping{fmt.Sprint(CallerOf(ctx).Local, p.Text)}, nil
	})
	client, ctx := NewHandlerClient(m), WithCaller(deadline(t), Caller{Local: true})
	if got, err := Do(ctx, client, pingCall("/t/Who"), &ping{"x"}); err != nil || got.Text != "truex" {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := Do(ctx, client, pingCall("/t/Who"), &ping{}); api.CodeOf(err) != api.CodeNotFound || err.Error() != "nothing" {
		t.Errorf("an error: %v", err)
	}
}

// A stream of any length is sent from the same few buffers.
func TestFramesAreEncodedInPlace(t *testing.T) {
	buffer, frame := make([]byte, 0, 2*frameData), &Frame{Kind: api.FrameData, Data: make([]byte, frameData)}
	got, err := codec{}.MarshalAppend(buffer, frame)
	if err != nil || len(got) != 1+frameData || &got[0] != &buffer[:1][0] || got[0] != api.FrameData {
		t.Errorf("got %d bytes in another buffer, or the error %v", len(got), err)
	}
}
