package docker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// Tasks returns the state of each task that has a container, a secret or a config on this
// node.
func (e *Engine) Tasks(ctx context.Context) (map[api.TaskID]api.ContainerState, error) {
	states, err := e.states(ctx)
	if err != nil {
		return nil, dockerd.Wrap("list tasks' containers", err)
	}
	ids, err := e.tasksWithFiles()
	for _, id := range ids {
		if _, ok := states[id]; !ok {
			states[id] = api.ContainerState{}
		}
	}
	return states, err
}

// Task returns the state of one task, or the zero state if the node has nothing of it.
func (e *Engine) Task(ctx context.Context, id api.TaskID) (api.ContainerState, error) {
	states, err := e.states(ctx, taskLabel(id))
	return states[id], dockerd.Wrap("inspect task "+string(id), err)
}

// states inspects each container, because a list has neither exit codes nor PIDs.
func (e *Engine) states(ctx context.Context, labels ...string) (map[api.TaskID]api.ContainerState, error) {
	found, err := e.list(ctx, labels...)
	if err != nil {
		return nil, err
	}
	states := make(map[api.TaskID]api.ContainerState, len(found)/2)
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(4)
	for _, c := range found {
		if c.Labels[LabelRole] == RoleInit || isGuard(c.Labels) {
			continue
		}
		g.Go(func() error {
			res, err := e.cli().ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
			if cerrdefs.IsNotFound(err) { // removed since the list
				return nil
			}
			if err != nil {
				return err
			}
			id := api.TaskID(c.Labels[LabelTask])
			isSandbox := c.Labels[LabelRole] == RoleSandbox
			var files api.VolumeFiles
			if !isSandbox {
				files = e.files.of(id, &res.Container)
			}
			mu.Lock()
			defer mu.Unlock()
			s := states[id]
			if isSandbox {
				addSandbox(&s, res.Container.State)
				s.NetworkMode = api.NetworkMode(c.Labels[labelNetwork])
			} else {
				addApplication(&s, c.ID, res.Container.State)
				s.Secrets = secretValues(res.Container.Config)
				s.HealthOutput, s.Error = s.Secrets.HideIn(s.HealthOutput), s.Secrets.HideIn(s.Error)
				e.addPauses(&s, id, &res.Container)
				_, s.Attended = e.attended.Load(id)
				s.AnonymousVolumes = anonymousTargets(res.Container.Mounts)
				s.Files = files
				addExposed(&s, res.Container.Config)
				s.StartPeriod = startPeriod(res.Container.Config)
				_, oom := e.outOfMemory.Load(c.ID)
				s.OOMKilled = s.OOMKilled || oom
			}
			states[id] = s
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return states, nil
}

func addSandbox(s *api.ContainerState, c *container.State) {
	if c.Running {
		s.SandboxRunning = true
		s.NetNS = netns(c)
	}
}

func addApplication(s *api.ContainerState, id string, c *container.State) {
	s.ContainerID = id
	s.StartedAt = parseTime(c.StartedAt)
	if c.Error != "" {
		s.Error = dockerd.Plain(c.Error)
	}
	switch {
	case c.Running: // also while paused
		s.Phase = api.ContainerRunning
		s.Health, s.HealthOutput = health(c.Health)
		addFailures(s, c.Health)
	case c.Status == container.StateCreated:
		s.Phase = api.ContainerCreated
	default:
		s.Phase = api.ContainerExited
		s.ExitCode = c.ExitCode
		s.OOMKilled = c.OOMKilled
		s.FinishedAt = parseTime(c.FinishedAt)
	}
}

// addExposed adds the ports that a container exposes. The engine has added those of the image.
func addExposed(s *api.ContainerState, c *container.Config) {
	if c == nil {
		return
	}
	numbers := map[api.Protocol][]uint16{}
	for port := range c.ExposedPorts {
		protocol := api.Protocol(port.Proto())
		numbers[protocol] = append(numbers[protocol], port.Num())
	}
	if ports := api.PortRanges(numbers); len(ports) > 0 {
		if s.Exposed = &ports; ports[0].Protocol == api.TCP {
			s.ExposedPort = ports[0].First
		}
	}
}

func health(h *container.Health) (api.ContainerHealth, string) {
	if h == nil || h.Status == container.NoHealthcheck {
		return api.HealthNone, ""
	}
	var output string
	if n := len(h.Log); n > 0 {
		output = strings.TrimSpace(withoutMeter(h.Log[n-1].Output))
		if code := h.Log[n-1].ExitCode; output == "" && code != 0 {
			output = fmt.Sprintf("the check exited with code %d and printed nothing", code)
		}
	}
	return api.ContainerHealth(h.Status), output
}

// addFailures adds how often the healthcheck has failed, and the program that it lacks. h may be nil.
func addFailures(s *api.ContainerState, h *container.Health) {
	if h == nil || len(h.Log) == 0 {
		return
	}
	s.HealthFailures = h.FailingStreak
	if last := h.Log[len(h.Log)-1]; last.ExitCode != 0 {
		s.HealthLacks = missingProgram(last.Output)
	}
}

// startPeriod returns the start period of a container's healthcheck. The engine has added the image's.
func startPeriod(c *container.Config) time.Duration {
	if c == nil || c.Healthcheck == nil {
		return 0
	}
	return c.Healthcheck.StartPeriod
}

// parseTime returns the zero time if the engine has set no time.
func parseTime(s string) time.Time {
	t, err := time.Parse(time.RFC3339Nano, s)
	if err != nil || t.Year() <= 1 {
		return time.Time{}
	}
	return t
}
