package model

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// openSocket returns the feature that answers Docker's API.
func (d *daemon) openSocket() feature.Feature {
	d.socket = dockerapi.NewServer(dockerapi.Config{
		Node: d.identity.Node, Hostname: d.name, Addr: d.addr, Local: d.localClient(d), Engine: bareEngine{}, View: d.agent.View,
		IsManager: func() bool {
			defer d.enter()()
			return d.manager != nil
		},
	})
	return dockerapi.New(d.socket)
}

// bareEngine is the engine behind the socket. It has no objects of its own.
type bareEngine struct{}

func (bareEngine) Dial(context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if _, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
			_, _ = io.WriteString(far, "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")
		}
	}()
	return near, nil
}

func (bareEngine) TaskOf(map[string]string) (*api.Task, bool) { return nil, false }
func (bareEngine) NamesOf(t *api.Task) (string, string)       { return t.Name(), t.Name() }
func (bareEngine) IsTaskFile(string) bool                     { return false }

// socketTransport carries the requests of Docker's client to a machine's daemon.
type socketTransport struct{ *machine }

func (t socketTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	leave := t.enter()
	d := t.daemon
	listens := t.runs()
	leave()
	if !listens {
		return nil, errors.New("no daemon answers")
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(d.ctx, cancel)()
	request, response := r.Clone(ctx), httptest.NewRecorder()
	if request.Body == nil {
		request.Body = http.NoBody
	}
	d.socket.ServeHTTP(response, request)
	if d.dead() {
		return nil, errReset
	}
	return response.Result(), nil
}

// docker is a run of Docker's command line, which the model imitates with Docker's client.
type docker struct {
	*client.Client
	ctx context.Context //nolint:containedctx // the command's life
	// accept is the value of the label that confirms losses; "": the command adds no such label.
	accept string
}

// labelled returns the labels of a service or a node, with the command's confirmation.
func (d docker) labelled(labels map[string]string) map[string]string {
	if d.accept == "" {
		return labels
	}
	all := map[string]string{}
	maps.Copy(all, labels)
	all[api.AcceptLabel] = d.accept
	return all
}

// attemptDocker runs a command once on a manager. Watchers do not see its end, because they know only orch's commands.
func (s *step) attemptDocker(line, accept string, calls func(docker) error) *command {
	m := s.anyManager()
	line = "docker " + line + when(accept != "", " # with the label "+api.AcceptLabel+"="+accept)
	c := &command{door: on(m), args: strings.Fields(line)}
	defer s.begin(c)()
	s.say("%v$ %s", m, line)
	socket, err := client.New(client.WithHost("tcp://socket.invalid:1"), client.WithHTTPClient(&http.Client{Transport: socketTransport{m}}),
		client.WithAPIVersion(client.MaxAPIVersion))
	must(err)
	ctx, interrupt := context.WithCancel(s.ctx)
	defer interrupt()
	c.interrupt = interrupt
	s.awaitEnd(c, printsNothing)
	s.outside(func() { err = calls(docker{socket, ctx, accept}) })
	if err != nil {
		c.status, c.stderr = 1, fmt.Sprintln("orch:", err)
	}
	s.tellOutcome(c, line)
	return c
}
