package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	swarmtypes "github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/base/hostneeds"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/realswarm"
)

type orchestrator string

const (
	orch  orchestrator = "orch"
	swarm orchestrator = "Swarm"
)

// patience limits the start of an orchestrator and its tasks.
const patience = 5 * time.Minute

// runInside starts the tasks, and prints the machine's footprint as JSON. It runs in a machine of tests/engines,
// whose end removes everything.
func runInside(ctx context.Context, opt options) error {
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer docker.Close()
	probe, err := os.ReadFile(filepath.Join(opt.dir, "probe"))
	if err != nil {
		return err
	}
	if err := programs.ImportImages(ctx, docker, probe); err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var pins string
	if opt.inside == orch {
		pins, err = startOrch(starting, opt.dir)
	} else {
		err = startSwarm(starting, docker)
	}
	if err != nil {
		return err
	}
	if !wait.Sleep(ctx, opt.rest) {
		return ctx.Err()
	}
	f, err := readFootprint(pins)
	if err != nil {
		return err
	}
	version, err := docker.ServerVersion(ctx, client.ServerVersionOptions{})
	if err != nil {
		return err
	}
	f.Engine = version.Version
	return json.NewEncoder(os.Stdout).Encode(f)
}

// stack has a host name, so the node also runs the front door.
const stack = `services:
  web:
    image: %s
    pull_policy: never
    x-orch: {http: "web.localhost:8080"}
    deploy: {replicas: %d}
`

// startOrch starts a cluster of one manager, and returns when its tasks run. pins is the directory of its eBPF objects.
func startOrch(ctx context.Context, dir string) (pins string, _ error) {
	l, err := lab.Up(ctx, lab.Options{Name: "footprint", Binary: filepath.Join(dir, "orch"), Nodes: 1, MaxFlows: hostneeds.MaxFlows(machineMemory)})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "compose.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, stack, programs.Image("v1"), tasks), 0o600); err != nil {
		return "", err
	}
	_, err = l.Orch(ctx, "n1", "deploy", "--timeout", patience.String(), "-c", file, "web")
	return l.Node(1).PinDir, err
}

// startSwarm starts a Swarm of one manager, and returns when its tasks run. They have an overlay network, but no
// virtual IP, which needs a kernel with IPVS.
func startSwarm(ctx context.Context, docker *client.Client) error {
	addr := realswarm.Addr.String()
	if out, err := exec.CommandContext(ctx, "ip", "addr", "add", addr+"/24", "dev", "lo").CombinedOutput(); err != nil {
		return fmt.Errorf("add the address %s: %w: %s", addr, err, out)
	}
	if _, err := docker.SwarmInit(ctx, client.SwarmInitOptions{ListenAddr: addr, AdvertiseAddr: addr}); err != nil {
		return err
	}
	overlay, err := docker.NetworkCreate(ctx, "web", client.NetworkCreateOptions{Driver: "overlay"})
	if err != nil {
		return err
	}
	image, err := docker.ImageInspect(ctx, programs.Image("v1"))
	if err != nil {
		return err
	}
	_, err = docker.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: swarmtypes.ServiceSpec{
		TaskTemplate: swarmtypes.TaskSpec{
			ContainerSpec: &swarmtypes.ContainerSpec{Image: image.ID}, // Swarm pulls no ID
			Networks:      []swarmtypes.NetworkAttachmentConfig{{Target: overlay.ID}},
		},
		Mode:         swarmtypes.ServiceMode{Replicated: &swarmtypes.ReplicatedService{Replicas: new(uint64(tasks))}},
		EndpointSpec: &swarmtypes.EndpointSpec{Mode: swarmtypes.ResolutionModeDNSRR},
	}})
	if err != nil {
		return err
	}
	var running client.ContainerListResult
	all := func() bool {
		running, err = docker.ContainerList(ctx, client.ContainerListOptions{})
		return len(running.Items) == tasks
	}
	if !wait.Poll(ctx, time.Second, all) {
		return errors.Join(fmt.Errorf("only %d of Swarm's %d tasks run", len(running.Items), tasks), err)
	}
	return nil
}
