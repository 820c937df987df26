package agent

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func (m *machine) listen(addrs ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listeners = listening(addrs...)
}

// A task that must be reachable fails if it stays on loopback, and is never ready there.
func TestOnlyOnLoopbackFails(t *testing.T) {
	const (
		second = time.Second
		why    = "it listens only on 127.0.0.1:80, where no client can reach it: make it listen on 0.0.0.0"
		failed = "failed: unhealthy: " + why
		spared = "starting: it listens only on 127.0.0.1:80, but may be initializing its volume; if not, make it listen on 0.0.0.0"
		ready  = "running: "
	)
	for name, tt := range map[string]struct {
		health      api.ContainerHealth
		checkFails  bool
		startPeriod time.Duration
		opens       time.Duration // when it listens on all addresses; 0: never
		edit        func(*api.Task)
		during      time.Duration
		want        []string
	}{
		"no check":               {during: 12 * second, want: []string{failed}},
		"orch's check passes":    {health: api.HealthStarting, during: 12 * second, want: []string{failed}},
		"the engine's passes":    {health: api.HealthHealthy, during: 12 * second, want: []string{failed}},
		"after its start period": {health: api.HealthHealthy, startPeriod: 30 * second, during: 35 * second, want: []string{"starting: " + why, failed}},

		"for a moment":          {opens: 8 * second, during: time.Minute, want: []string{ready}},
		"in its start period":   {health: api.HealthHealthy, startPeriod: time.Minute, opens: 30 * second, during: 35 * second, want: []string{"starting: " + why, ready}},
		"while its check fails": {health: api.HealthStarting, checkFails: true, during: time.Minute, want: []string{"starting: " + why}},
		"on a new volume": {health: api.HealthHealthy, opens: 50 * second, during: time.Minute, want: []string{spared, ready}, edit: func(t *api.Task) {
			t.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}
		}},
		"no update": {during: time.Minute, want: []string{ready}, edit: func(t *api.Task) { t.MustBeReachable = false }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, c := newMachine(), newCluster()
				m.health = tt.health
				if !tt.checkFails {
					m.healthyAfter = 1
				}
				m.listen("127.0.0.1:80", "0.0.0.0:9090")
				task := assigned("a", "n1")
				task.MustBeReachable = true
				if tt.edit != nil {
					tt.edit(task)
				}
				run(t, m, c)
				c.put(task)
				reaches(t, c, "a", api.TaskStarting)
				m.set("a", func(s *api.ContainerState) { s.StartPeriod = tt.startPeriod })
				got := news(c, tt.during, func(age time.Duration) {
					if tt.opens > 0 && age == tt.opens {
						m.listen("0.0.0.0:80")
					}
				})
				if diff := cmp.Diff(tt.want, got); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
			})
		})
	}
}

// The leader learns where a ready task listens, also if it opens its port late. The task's end keeps that fact.
func TestReportsWhereItListens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.listen("127.0.0.11:80") // the name server
		run(t, m, c)
		c.put(assigned("a", "n1"))
		ready := reaches(t, c, "a", api.TaskRunning)
		got := []api.ListenScope{ready.Listens}
		for _, addr := range []string{"[::1]:80", "[::]:80", "127.0.0.1:80"} {
			m.listen(addr)
			time.Sleep(time.Minute)
			got = append(got, c.status("a").Listens)
		}
		if at := c.status("a").At; !at.Equal(ready.At) {
			t.Errorf("it runs since %v, want %v", at, ready.At)
		}
		c.want("a", api.DesiredStop)
		got = append(got, reaches(t, c, "a", api.TaskShutdown).Listens)
		want := []api.ListenScope{"", api.ListensOnLoopback, api.ListensForClients, api.ListensForClients, api.ListensForClients}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

// Only the image names a port. The first worker is awaited, and its successor is not. Both tell if they listen after all.
func TestWorkerInAServersImage(t *testing.T) {
	for _, opensNoPort := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(), newCluster()
			c.snap.Services["s"].Ports = nil
			m.imagePorts = &[]api.PortRange{{Protocol: api.TCP, First: 80, Last: 80}}
			m.listen()
			task, began := assigned("a", "n1"), time.Now()
			task.OpensNoPort = opensNoPort
			run(t, m, c)
			c.put(task)
			ready := reaches(t, c, "a", api.TaskRunning)
			if took := time.Since(began); ready.Listens != api.ListensNowhere || (took < time.Second) != opensNoPort {
				t.Errorf("with OpensNoPort %t, it is ready after %v, and listens %q", opensNoPort, took, ready.Listens)
			}
			m.listen("0.0.0.0:80")
			time.Sleep(time.Minute)
			if got := c.status("a").Listens; got != api.ListensForClients {
				t.Errorf("after it has opened the port, it listens %q", got)
			}
		})
	}
}

// A service's first task is not ready on loopback, and is never stopped for that. After its time, it refuses clients.
func TestDebutOnLoopback(t *testing.T) {
	const never = time.Duration(0)
	mount := func(m api.Mount) func(*api.Task) {
		return func(t *api.Task) { t.Spec.Mounts = []api.Mount{m} }
	}
	for name, tt := range map[string]struct {
		health      api.ContainerHealth
		startPeriod time.Duration
		anonymous   string
		edit        func(*api.Task)
		refusesAt   time.Duration
	}{
		"no check":          {refusesAt: loopbackPatience},
		"its check passes":  {health: api.HealthHealthy, refusesAt: loopbackPatience},
		"its check fails":   {health: api.HealthStarting, refusesAt: never},
		"a start period":    {health: api.HealthHealthy, startPeriod: 30 * time.Second, refusesAt: 30 * time.Second},
		"a named volume":    {edit: mount(api.Mount{Type: api.MountVolume, Source: "data", Target: "/data"}), refusesAt: storagePatience},
		"a path":            {edit: mount(api.Mount{Type: api.MountBind, Source: "/srv", Target: "/data"}), refusesAt: storagePatience},
		"a read-only path":  {edit: mount(api.Mount{Type: api.MountBind, Source: "/srv", Target: "/data", ReadOnly: true}), refusesAt: loopbackPatience},
		"an image's volume": {anonymous: "/data", refusesAt: storagePatience},
		"a database": {refusesAt: never, edit: func(t *api.Task) {
			t.Spec.Image = "mongo:8"
			t.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data/db"}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, c := newMachine(), newCluster()
				m.health = tt.health
				m.listen("127.0.0.1:80")
				task := assigned("a", "n1")
				task.Debut = true
				if tt.edit != nil {
					tt.edit(task)
				}
				run(t, m, c)
				c.put(task)
				reaches(t, c, "a", api.TaskStarting)
				m.set("a", func(s *api.ContainerState) {
					s.StartPeriod = tt.startPeriod
					s.AnonymousVolumes = tt.anonymous
				})
				refusesAt := never
				for age := time.Second; age < 5*time.Minute; age += time.Second {
					time.Sleep(time.Second)
					seen := api.Task{Desired: api.DesiredRun, Status: c.status("a")}
					if seen.Status.State != api.TaskStarting {
						t.Fatalf("after %v: %+v", age, seen.Status)
					}
					if refusesAt == never && seen.RefusesClients() {
						refusesAt = age
					}
				}
				if late := refusesAt - tt.refusesAt; late < 0 || late > maxProbe+time.Second {
					t.Errorf("it refuses clients after %v, want %v", refusesAt, tt.refusesAt)
				}
				if why := c.status("a").Message; !strings.Contains(why, "it listens only on 127.0.0.1:80") {
					t.Errorf("its message is %q", why)
				}
				m.listen("0.0.0.0:80")
				m.set("a", func(s *api.ContainerState) { s.Health = api.HealthHealthy })
				time.Sleep(maxProbe)
				if ready := reaches(t, c, "a", api.TaskRunning); ready.Listens != api.ListensForClients {
					t.Errorf("the ready task has %+v", ready)
				}
			})
		})
	}
}
