package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

// site is a service with one replica on each of three nodes. All clients enter at n1, and n3 has the faults.
type site struct {
	*stack.Cluster
	docker  *client.Client
	dir     string
	deploys int
}

const hostName = "web.example.com"

// composeFile has no health check. HAProxy reaches each replica at port 8088 of its node.
const composeFile = `services:
  web:
    image: %s
    command: [flaky]
    environment: {DEPLOY: "%d"}
    stop_grace_period: 1s
    ports:
      - 8080:8080
      - {published: 8088, target: 8080, mode: host}
      - {published: 8090, target: 8090, mode: host}
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 0s}}
    x-orch:
      http: [{host: ` + hostName + `, port: 8080, plain: true}]
`

// deploy gives the service new tasks, so that no balancer remembers an earlier fault. It returns once each node has
// good paths to the others.
func (s *site) deploy(ctx context.Context) error {
	if err := stack.Await(ctx, "the cluster is well", func() error { return s.Run(ctx, "doctor") }); err != nil {
		return err
	}
	s.deploys++
	return s.Deploy(ctx, "shop", fmt.Sprintf(composeFile, programs.Image("v1"), s.deploys))
}

// entry is a way to the service.
type entry struct {
	name      string
	namespace string
	addr      string
}

const (
	haproxyTCP  = "9001"
	haproxyHTTP = "9002"
)

// entries returns orch's three ways, and then HAProxy's two.
func (s *site) entries(ctx context.Context) ([]entry, error) {
	outside, err := s.Namespace(lab.ClientName)
	if err != nil {
		return nil, err
	}
	virtual, err := s.virtualEntry(ctx)
	at := func(port string) string { return net.JoinHostPort(s.Node(1).Addr.String(), port) }
	return []entry{
		{"published port", outside, at("8080")}, virtual, {"front door", outside, at("80")},
		{"HAProxy, TCP", outside, at(haproxyTCP)}, {"HAProxy, HTTP", outside, at(haproxyHTTP)},
	}, err
}

// virtualEntry calls the virtual IP from the task on n1.
func (s *site) virtualEntry(ctx context.Context) (entry, error) {
	daemon := rpc.NewLocalClient(s.Node(1).Socket)
	defer daemon.Close()
	services, servicesErr := rpc.Do(ctx, daemon, api.CallServices, &api.ServicesRequest{Stack: "shop"})
	tasks, tasksErr := rpc.Do(ctx, daemon, api.CallTasks, &api.TasksRequest{Stack: "shop"})
	if err := errors.Join(servicesErr, tasksErr); err != nil {
		return entry{}, err
	}
	at := slices.IndexFunc(tasks.Tasks, func(t api.TaskEntry) bool {
		return t.NodeName == s.Node(1).Name && t.Endpoint.State == api.EndpointReady
	})
	if at < 0 {
		return entry{}, errors.New("n1 has no ready task")
	}
	found, err := s.docker.ContainerInspect(ctx, tasks.Tasks[at].Status.ContainerID, client.ContainerInspectOptions{})
	if err != nil {
		return entry{}, err
	}
	return entry{"virtual IP", fmt.Sprintf("/proc/%d/ns/net", found.Container.State.Pid), net.JoinHostPort(services.Services[0].VIP.String(), "8080")}, nil
}

func (e entry) dial(ctx context.Context, _, _ string) (conn net.Conn, err error) {
	err = netdev.Do(e.namespace, func() error {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", e.addr)
		return err
	})
	return conn, err
}

// haproxyFile has the checks that a careful admin would set.
const haproxyFile = `defaults
  timeout connect 1s
  timeout client 1m
  timeout server 1m
  balance leastconn
  retries 3
  option redispatch 1
listen tcp
  bind :` + haproxyTCP + `
  default-server check inter 1s
%[1]s
listen http
  bind :` + haproxyHTTP + `
  mode http
  option httpchk GET /think
  default-server check inter 1s observe layer7
%[1]s
`

// startHAProxy runs HAProxy on n1, until stop is called.
func (s *site) startHAProxy(ctx context.Context) (stop func(), _ error) {
	servers := ""
	for _, n := range s.Nodes() {
		servers += fmt.Sprintf("  server %s %s:8088\n", n.Name, n.Addr)
	}
	file := filepath.Join(s.dir, "haproxy.cfg")
	if err := os.WriteFile(file, fmt.Appendf(nil, haproxyFile, servers), 0o600); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "haproxy", "-q", "-db", "-f", file)
	if err := s.Spawn(s.Node(1).Name, cmd); err != nil {
		return nil, fmt.Errorf("start HAProxy: %w", err)
	}
	return func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
	}, nil
}

// tell makes the replica on n3 refuse, hang or fail.
func (s *site) tell(fault string) error {
	response, err := s.HTTP(lab.ClientName).Post(fmt.Sprintf("http://%s:8090/%s", s.Node(3).Addr, fault), "", nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("tell the replica to %s: %s", fault, response.Status)
	}
	return nil
}

// filter replaces the rules of the lab's switch.
func (s *site) filter(ctx context.Context, rules string) error {
	script := "add table bridge faults; delete table bridge faults; table bridge faults { chain forward { type filter hook forward priority 0; " + rules + " }; }"
	if text, err := exec.CommandContext(ctx, "ip", "netns", "exec", s.NamespaceName("sw"), "nft", script).CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, text)
	}
	return nil
}
