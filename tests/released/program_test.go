package released

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/rpc"
)

// This file is a program for version 0.6.0, and uses only promised names. Do not adapt it to newer code.

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// serve starts a daemon that describes each deploy and has two messages of events. It returns its socket.
func serve(t *testing.T) string {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallDeploy, func(_ context.Context, req *api.DeployRequest) (*api.DeployResponse, error) {
		if len(req.Services) == 0 {
			return nil, api.Errorf(api.CodeInvalid, "no service")
		}
		s := req.Services[0]
		got := fmt.Sprintf("deploys %d of %s as %s on port %d", s.Replicas, s.Task.Image, s.Name, s.Ports[0].Published)
		return &api.DeployResponse{Warnings: []string{got}}, nil
	})
	rpc.ServeStream(mux, api.CallEvents, func(_ context.Context, req *api.EventsRequest, send func(*api.Events) error) error {
		if err := send(&api.Events{Index: req.After + 1}); err != nil {
			return err
		}
		return send(&api.Events{Index: req.After + 2})
	})
	socket := filepath.Join(t.TempDir(), "s")
	server := &http.Server{Handler: mux, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(must(net.Listen("unix", socket)))
	t.Cleanup(func() { server.Close() })
	return socket
}

func TestProgramDeploys(t *testing.T) {
	const file = "services: {web: {image: 'nginx:${TAG}', ports: ['8080:80'], deploy: {replicas: 3}}}"
	project := must(compose.Load(t.Context(), "shop", []compose.Source{{Name: "compose.yaml", Content: []byte(file)}},
		compose.Options{Env: map[string]string{"TAG": "1"}, WorkingDir: t.TempDir()}))
	client := rpc.NewLocalClient(serve(t))
	defer client.Close()

	req := &api.DeployRequest{Stack: project.Stack, Services: project.Services}
	res := must(rpc.Do(t.Context(), client, api.CallDeploy, req))
	if want := "deploys 3 of nginx:1 as shop_web on port 8080"; !slices.Equal(res.Warnings, []string{want}) {
		t.Errorf("the response is %q, want %q", res.Warnings, want)
	}
	if _, err := rpc.Do(t.Context(), client, api.CallDeploy, &api.DeployRequest{}); api.CodeOf(err) != api.CodeInvalid {
		t.Errorf("an empty deploy: %v", err)
	}
	var indexes []api.Index
	err := rpc.Follow(t.Context(), client, api.CallEvents, &api.EventsRequest{After: 7}, func(m *api.Events) error {
		indexes = append(indexes, m.Index)
		return nil
	})
	if err != nil || !slices.Equal(indexes, []api.Index{8, 9}) {
		t.Errorf("the events are at %v, %v", indexes, err)
	}
}

// A program that builds the table itself must get the same table as the nodes.
func TestProgramBalances(t *testing.T) {
	backends := []loadbalancer.Backend{{Name: "a", Weight: 1}, {Name: "b", Weight: 3}, {Name: "c"}}
	table := loadbalancer.Table(backends, loadbalancer.Size(len(backends)))
	got := fmt.Sprintf("%d places, shares %v, digest %.8x", len(table), loadbalancer.Shares(table), sha256.Sum256(fmt.Append(nil, table)))
	if want := "384 places, shares map[0:0.25 1:0.75], digest 4626821025bf99d9"; got != want {
		t.Errorf("the table has %s, want %s", got, want)
	}
}
