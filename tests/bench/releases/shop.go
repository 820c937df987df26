package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

const (
	rate = 10 // requests a second, for each stack
	// badVersion answers goodPath with 500. Every version answers failingPath with a 5xx status.
	badVersion  = "failing"
	goodPath    = "/whoami"
	failingPath = "/fetch"
)

const composeFile = `services:
  web:
    image: %s
    environment: {VERSION: %s}
    deploy: {replicas: 3}
    x-orch:
      http: [{host: %s.example.com, port: 8080, plain: true}]
      %s
`

// shop is a stack of one service, and its clients.
type shop struct {
	cluster   *stack.Cluster
	name, dir string
	versions  int

	mu         sync.Mutex
	errorShare float64 // of the requests outside an outage
	outage     outage
	failed     int
}

// outage is a time in which all requests fail.
type outage struct {
	until time.Time
	// If version is set, the outage has yet to begin, with the first response of that version.
	version string
	length  time.Duration
}

func (s *shop) nextVersion() string {
	s.versions++
	return fmt.Sprint("v", s.versions)
}

// deploy deploys a version, with a further line of x-orch.
func (s *shop) deploy(ctx context.Context, version, extension string) error {
	file := filepath.Join(s.dir, s.name+".yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, composeFile, programs.Image("v1"), version, s.name, extension), 0o600); err != nil {
		return err
	}
	return s.cluster.Run(ctx, "deploy", "--timeout", "5m", "-c", file, s.name)
}

// result is what has become of an update.
type result struct {
	paused   bool
	why      string
	replaced int // replicas
}

func (s *shop) result(ctx context.Context) (result, error) {
	daemon := rpc.NewLocalClient(s.cluster.Node(1).Socket)
	defer daemon.Close()
	services, servicesErr := rpc.Do(ctx, daemon, api.CallServices, &api.ServicesRequest{Stack: s.name})
	tasks, tasksErr := rpc.Do(ctx, daemon, api.CallTasks, &api.TasksRequest{Stack: s.name})
	if err := errors.Join(servicesErr, tasksErr); err != nil {
		return result{}, err
	}
	svc := services.Services[0]
	r := result{paused: svc.Update.Paused(), why: svc.Update.Message}
	for _, t := range tasks.Tasks {
		if t.SpecVersion == svc.SpecVersion {
			r.replaced++
		}
	}
	return r, nil
}

// visit sends requests to n1 at a steady rate, until stop is called.
func (s *shop) visit(ctx context.Context) (stop func()) {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return s.cluster.Dial(ctx, lab.ClientName, network, net.JoinHostPort(s.cluster.Node(1).Addr.String(), "80"))
	}
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dial}}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(time.Second / rate); ctx.Err() == nil; <-tick {
			running.Go(func() { s.note(s.request(client)) })
		}
	})
	return func() {
		cancel()
		running.Wait()
		client.CloseIdleConnections()
	}
}

// request returns the version that has answered; "" if the request has failed.
func (s *shop) request(client *http.Client) (version string) {
	response, err := client.Get("http://" + s.name + ".example.com" + s.nextPath())
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	var body struct{ Version string }
	if json.NewDecoder(response.Body).Decode(&body) != nil || response.StatusCode != http.StatusOK {
		return ""
	}
	return body.Version
}

func (s *shop) nextPath() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.outage.until) || rand.Float64() < s.errorShare {
		return failingPath
	}
	return goodPath
}

func (s *shop) note(version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch version {
	case "":
		s.failed++
	case s.outage.version:
		s.outage = outage{until: time.Now().Add(s.outage.length)}
	}
}

// takeFailed returns the number of failed requests since the last call.
func (s *shop) takeFailed() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	failed := s.failed
	s.failed = 0
	return failed
}

// disturb sets the share of errors and the next outage.
func (s *shop) disturb(errorShare float64, next outage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errorShare = errorShare
	s.outage = next
}
