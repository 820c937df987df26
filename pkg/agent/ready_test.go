package agent

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A task is running as soon as its healthcheck passes, without waiting for the engine's
// first interval.
func TestEarlyHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.health, m.healthyAfter = api.HealthStarting, 3
		run(t, m, c)
		c.put(assigned("a", "n1"))
		reaches(t, c, "a", api.TaskRunning)
		if m.probes != 3 {
			t.Errorf("running after %d healthchecks, want 3", m.probes)
		}
		m.set("a", func(s *api.ContainerState) { s.Health = api.HealthUnhealthy })
		reaches(t, c, "a", api.TaskFailed)
	})
}

// A slow starter that listens at once is noticed 0.25 s late at most, or a twelfth of its start.
func TestSlowStarterIsNoticedSoon(t *testing.T) {
	const second = time.Second
	for start, want := range map[time.Duration]struct {
		late   time.Duration
		checks int
	}{
		1 * second:   {250 * time.Millisecond, 8},
		4 * second:   {333 * time.Millisecond, 20},
		14 * second:  {1166 * time.Millisecond, 35},
		300 * second: {maxProbe, 101},
	} {
		m, c, began := newMachine(), newCluster(), time.Now()
		now := began
		m.listeners = listening("0.0.0.0:80")
		a := New(Config{Links: m, Runtime: m, Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)})
		a.view.Set(c.snap)
		r := newTaskRunner(a, "a")
		for !r.healthy(t.Context(), assigned("a", "n1"), api.ContainerState{}) {
			now = now.Add(r.again)
			if now.Sub(began) >= start {
				m.healthyAfter = 1
			}
		}
		if late := now.Sub(began) - start; late > want.late || m.probes > want.checks {
			t.Errorf("a start of %v is noticed %v late, by %d checks; want at most %v and %d", start, late, m.probes, want.late, want.checks)
		}
	}
}

// listening returns listeners on addresses such as "0.0.0.0:80" and "[::]:53/udp".
func listening(addrs ...string) (list []api.Listener) {
	for _, text := range addrs {
		addr, protocol, _ := strings.Cut(text, "/")
		list = append(list, api.Listener{Protocol: cmp.Or(api.Protocol(protocol), api.TCP), Addr: netip.MustParseAddrPort(addr)})
	}
	return list
}

// starter is a starting task. Its healthcheck, if it has one, passes from the start.
type starter struct {
	service      api.ServiceSpec
	image        []api.PortRange // exposed
	network      api.NetworkMode
	first, later []api.Listener // from the start, and also from opensAt on
}

const (
	opensAt = 4 * time.Second
	// byEngine stands for a task that is not ready before the engine has run its healthcheck.
	byEngine = time.Minute
)

// readyAfter returns when the task is ready, to the second.
func (s starter) readyAfter(t *testing.T, health api.ContainerHealth) time.Duration {
	t.Helper()
	m, c, began := newMachine(), newCluster(), time.Now()
	now := began
	m.healthyAfter = 1
	c.snap.Services["s"].Spec, c.snap.Services["s"].Ports = s.service, s.service.Ports
	a := New(Config{Links: m, Runtime: m, Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)})
	a.view.Set(c.snap)
	r, task, state := newTaskRunner(a, "a"), assigned("a", "n1"), api.ContainerState{}
	if len(s.image) > 0 {
		state.Exposed = new(s.image)
	}
	task.Spec.NetworkMode = s.network
	for ; now.Sub(began) < byEngine; now, r.again = now.Add(r.again), 0 {
		m.listeners = slices.Concat(listening("127.0.0.11:41000", "127.0.0.11:41000/udp"), s.first) // with the name server
		if now.Sub(began) >= opensAt {
			m.listeners = append(m.listeners, s.later...)
		}
		if health == api.HealthNone && r.serves(task, state) || health == api.HealthStarting && r.healthy(t.Context(), task, state) {
			return now.Sub(began).Truncate(time.Second)
		}
		if r.again <= 0 {
			t.Fatal("no further check follows")
		}
	}
	return byEngine
}

// A task is ready when it listens on its known ports. A healthcheck that passes earlier does not count.
func TestReadyWhenItListens(t *testing.T) {
	tcp := func(ports ...uint16) []api.PortRange {
		return api.PortRanges(map[api.Protocol][]uint16{api.TCP: ports})
	}
	udp := []api.PortRange{{First: 50, Last: 60, Protocol: api.UDP}}
	publishes := func(ports ...api.Port) api.ServiceSpec { return api.ServiceSpec{Ports: ports} }
	exposes := func(ranges []api.PortRange) api.ServiceSpec { return api.ServiceSpec{Expose: ranges} }
	p80, p443, p53 := api.Port{Target: 80, Protocol: api.TCP}, api.Port{Target: 443, Protocol: api.TCP}, api.Port{Target: 53, Protocol: api.UDP}
	web, metrics, dns := listening("[::]:80"), listening("0.0.0.0:9090"), listening("0.0.0.0:53/udp")
	const patience, more = listenPatience, opensAt + morePatience
	for name, tt := range map[string]struct {
		starter
		plain, checked time.Duration // without and with a healthcheck
	}{
		"no known port":                  {starter{later: web}, 0, opensAt},
		"a worker":                       {starter{}, 0, byEngine},
		"a worker with a resolver":       {starter{first: listening("0.0.0.0:40000/udp")}, 0, byEngine},
		"a temporary server on loopback": {starter{first: listening("127.0.0.1:80", "[::1]:80"), later: web}, 0, opensAt},
		"the same on an exposed port":    {starter{image: tcp(80), first: listening("127.0.0.1:80", "[::1]:80"), later: web}, opensAt, opensAt},

		"published":                  {starter{service: publishes(p80, p80, p53), first: slices.Concat(metrics, dns), later: web}, opensAt, opensAt},
		"published for UDP":          {starter{service: publishes(p53), first: metrics, later: dns}, opensAt, opensAt},
		"published and never opened": {starter{service: publishes(p80, p443), first: web}, patience, byEngine},
		"published hides exposed":    {starter{service: publishes(p80), image: tcp(80, 443), first: web}, 0, 0},
		"a route":                    {starter{service: api.ServiceSpec{HTTP: []api.HTTPRoute{{Host: "a.test"}}}, first: metrics, later: web}, opensAt, opensAt},

		"exposed by the file":           {starter{service: exposes(tcp(80)), image: tcp(9090), first: metrics, later: web}, opensAt, opensAt},
		"exposed by the image":          {starter{image: slices.Concat(tcp(80), udp), first: dns, later: web}, opensAt, opensAt},
		"exposed for UDP":               {starter{service: exposes(udp), later: dns}, opensAt, opensAt},
		"one of several is opened":      {starter{image: tcp(80, 443), later: web}, more, opensAt + patience},
		"one of the file's is opened":   {starter{service: exposes(tcp(80, 443)), later: web}, more, more},
		"the last port is opened late":  {starter{image: tcp(80, 9090), first: metrics, later: web}, morePatience, opensAt},
		"one of a range is opened":      {starter{service: exposes([]api.PortRange{{First: 1, Last: 65535, Protocol: api.TCP}}), later: web}, more, more},
		"another port than the image's": {starter{image: tcp(8080), later: web}, more, more},
		"another port than the file's":  {starter{service: exposes(tcp(8080)), first: web}, patience, patience},
		"a worker in a server's image":  {starter{image: tcp(80)}, patience, byEngine},
		"a job in a server's image":     {starter{service: api.ServiceSpec{Mode: api.ModeReplicatedJob}, image: tcp(80)}, 0, byEngine},

		"the host's ports are not the task's":   {starter{network: api.NetworkHost, first: metrics}, 0, byEngine},
		"an exposed port on the host":           {starter{network: api.NetworkHost, image: tcp(80), first: metrics, later: web}, 0, opensAt},
		"the owner's ports are not a sidecar's": {starter{network: "service:vpn", image: tcp(80), first: metrics, later: web}, 0, opensAt},
	} {
		if plain, checked := tt.readyAfter(t, api.HealthNone), tt.readyAfter(t, api.HealthStarting); plain != tt.plain || checked != tt.checked {
			t.Errorf("%s: ready after %v, and after %v with a healthcheck; want %v and %v", name, plain, checked, tt.plain, tt.checked)
		}
	}
}

// The engine's own healthcheck counts, even if the task listens on nothing.
func TestHealthyByTheEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.health, m.healthyAfter, m.listeners = api.HealthStarting, 1, nil
		run(t, m, c)
		c.put(assigned("a", "n1"))
		await(t, "the task was looked at", func() bool { m.mu.Lock(); defer m.mu.Unlock(); return m.deaf < -5 })
		if state := c.status("a").State; state == api.TaskRunning {
			t.Fatal("an early healthcheck has counted")
		}
		m.set("a", func(s *api.ContainerState) { s.Health = api.HealthHealthy })
		reaches(t, c, "a", api.TaskRunning)
	})
}

// A route without a port means the one that the container exposes, or else 80. The managers learn it.
func TestReadyAtTheExposedPort(t *testing.T) {
	for exposed, addr := range map[uint16]string{3000: "0.0.0.0:3000", 0: "0.0.0.0:80"} {
		synctest.Test(t, func(t *testing.T) {
			m, c, began := newMachine(), newCluster(), time.Now()
			m.exposed, m.listeners = exposed, listening(addr)
			c.snap.Services["s"].Ports, c.snap.Services["s"].Spec.HTTP = nil, []api.HTTPRoute{{Host: "blog.example.com"}}
			run(t, m, c)
			c.put(assigned("a", "n1"))
			if got := reaches(t, c, "a", api.TaskRunning).ExposedPort; got != exposed || time.Since(began) >= listenPatience {
				t.Errorf("reported port %d after %v, want %d at once", got, time.Since(began), exposed)
			}
		})
	}
}

// A task that never listens counts as ready after a while.
func TestReadyThoughDeaf(t *testing.T) {
	m, c, now := newMachine(), newCluster(), time.Now()
	m.deaf = 1 << 30
	a := New(Config{Links: m, Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)})
	a.view.Set(c.snap)
	w, task := newTaskRunner(a, "a"), assigned("a", "n1")
	var pauses []time.Duration
	for began := now; !w.serves(task, api.ContainerState{}); w.again = 0 {
		if now.Sub(began) >= listenPatience {
			t.Fatalf("not ready %v after its start", now.Sub(began))
		}
		if w.again <= 0 || w.again > maxListen {
			t.Fatalf("the next check follows after %v", w.again)
		}
		pauses, now = append(pauses, w.again), now.Add(w.again)
	}
	if w.again != 0 || len(pauses) > 30 {
		t.Errorf("checked after %v, and again after %v", pauses, w.again)
	}
}

// Health checks that fail in a backup's pause do not end a task. Real failures afterwards do, without an event.
func TestPauseIsNotUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		m.health, m.healthyAfter = api.HealthStarting, 1
		run(t, m, c)
		c.put(assigned("a", "n1"))
		reaches(t, c, "a", api.TaskRunning)
		m.set("a", func(s *api.ContainerState) { s.Health = api.HealthExcused })
		time.Sleep(time.Minute)
		reaches(t, c, "a", api.TaskRunning)
		m.mu.Lock()
		s := m.states["a"]
		s.Health = api.HealthUnhealthy
		m.states["a"] = s
		m.mu.Unlock()
		reaches(t, c, "a", api.TaskFailed)
	})
}

// The time of a pause does not count against a task that is expected to listen.
func TestPauseDuringStart(t *testing.T) {
	m, c, now := newMachine(), newCluster(), time.Now()
	m.listeners, c.snap.Services["s"].Ports = nil, []api.Port{{Protocol: api.TCP, Target: 80}}
	a := New(Config{Links: m, Runtime: m, Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler)})
	a.view.Set(c.snap)
	r, task := newTaskRunner(a, "a"), assigned("a", "n1")
	r.serves(task, api.ContainerState{})
	for end := now.Add(2 * listenPatience); now.Before(end); now = now.Add(r.again) {
		r.awaitResume()
	}
	if r.serves(task, api.ContainerState{}) {
		t.Error("the task counts as ready after its pause, but does not listen")
	}
}

// The load of a dump needs a server that listens, although the task has no network.
func TestLoaderIsReadyWhenItListens(t *testing.T) {
	m, c := newMachine(), newCluster()
	m.listeners, c.snap.Services["s"].Spec.Expose = nil, []api.PortRange{{Protocol: api.TCP, First: 5432, Last: 5432}}
	a := New(Config{Links: m, Runtime: m, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	a.view.Set(c.snap)
	task := assigned("a", "n1")
	task.ServiceName, task.Spec.NetworkMode = api.ScratchPrefix+"a", api.NetworkNone
	if newTaskRunner(a, "a").serves(task, api.ContainerState{}) {
		t.Error("the task counts as ready, but does not listen")
	}
}
