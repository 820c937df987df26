package usage

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func write(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// v1 and v2 return the files of a group with 70 bytes of memory besides its inactive cache.
func v1(group string, cpu time.Duration) map[string]string {
	return map[string]string{
		"cpuacct/" + group + "/cpuacct.usage":        fmt.Sprintln(cpu.Nanoseconds()),
		"memory/" + group + "/memory.usage_in_bytes": "100\n",
		"memory/" + group + "/memory.stat":           "cache 50\ninactive_file 1\ntotal_inactive_file 30\n",
	}
}

func v2(group string, cpu time.Duration) map[string]string {
	return map[string]string{
		"cgroup.controllers":      "cpu memory\n",
		group + "/cpu.stat":       fmt.Sprintf("usage_usec %d\nuser_usec 1\n", cpu.Microseconds()),
		group + "/memory.current": "100\n",
		group + "/memory.stat":    "anon 50\nactive_file 20\ninactive_file 30\n",
	}
}

// Containers are found with both versions of cgroups, both drivers, and any parent. A machine has
// only one of these layouts: tests/e2e checks the real one.
func TestLayouts(t *testing.T) {
	id := strings.Repeat("ab", 32)
	for version, files := range map[string]func(string, time.Duration) map[string]string{"v1": v1, "v2": v2} {
		for _, group := range []string{"docker/" + id, "system.slice/docker-" + id + ".scope", "my.slice/my-tasks.slice/docker-" + id + ".scope"} {
			c := cgroups{root: t.TempDir()}
			write(t, c.root, map[string]string{"cpu,cpuacct/tasks": ""})
			if err := os.Symlink("cpu,cpuacct", filepath.Join(c.root, "cpuacct")); err != nil { // as systemd mounts version 1
				t.Fatal(err)
			}
			write(t, c.root, files(group, time.Second))
			write(t, c.root, files(group+"/init.scope", time.Millisecond))
			write(t, c.root, files("docker/"+strings.Repeat("0", 64), time.Hour))
			for range 2 { // the second time without a search
				got := c.read(map[api.TaskID]string{"t": id, "ended": strings.Repeat("f", 64)})
				if diff := cmp.Diff(map[api.TaskID]api.Consumed{"t": {CPU: time.Second, Memory: 70}}, got); diff != "" {
					t.Errorf("%s, %s (-want +got):\n%s", version, group, diff)
				}
			}
		}
	}
}

// A Raspberry Pi has no memory controller by default.
func TestWithoutMemoryController(t *testing.T) {
	c := cgroups{root: t.TempDir()}
	write(t, c.root, map[string]string{"cgroup.controllers": "cpu\n", "docker/a/cpu.stat": "usage_usec 5\n"})
	if diff := cmp.Diff(map[api.TaskID]api.Consumed{"t": {CPU: 5 * time.Microsecond}}, c.read(map[api.TaskID]string{"t": "a"})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func sources(containers map[api.TaskID]string, traffic map[netip.Addr]api.Traffic) Sources {
	return Sources{
		Proc: "/proc", Cgroups: "/sys/fs/cgroup", Now: time.Now,
		Containers: func() (map[api.TaskID]string, error) { return containers, nil },
		Disks:      func() []api.DiskUsage { return nil },
		Requests:   func() map[string]float64 { return nil },
		Responses:  func() []api.TaskResponses { return nil },
		Traffic:    func() (map[netip.Addr]api.Traffic, error) { return maps.Clone(traffic), nil },
	}
}

// The first call already has a span, from the real /proc.
func TestFirstLoad(t *testing.T) {
	load, err := NewMeter(sources(nil, nil)).Load(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if load.Span < shortestSpan || load.CPUs < 1 || load.Machine.Memory <= 0 || load.Machine.Memory >= load.MemoryTotal {
		t.Errorf("%+v", load)
	}
}

func TestLoad(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	containers, traffic := map[api.TaskID]string{"steady": "a"}, make(map[netip.Addr]api.Traffic)
	src := sources(containers, traffic)
	src.Proc, src.Cgroups, src.Now = dir, dir, func() time.Time { return now }
	var answered uint64
	responses := func(n uint64) []api.TaskResponses {
		return []api.TaskResponses{{Responder: api.Responder{Service: "web"}, Responses: api.Responses{Times: map[api.TimeBucket]uint64{9: 2 * n}, Errors: n}}}
	}
	src.Responses = func() []api.TaskResponses { return responses(answered) }
	m := NewMeter(src)
	used, idle, reused := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	traffic[idle], traffic[reused] = api.Traffic{New: 7}, api.Traffic{New: 900}
	for second := range 13 {
		if second == 12 {
			containers["new"], containers["adopted"], traffic[reused] = "b", "c", api.Traffic{Open: 1, New: 1}
			write(t, dir, v2("docker/b", time.Second))
			write(t, dir, v2("docker/c", time.Hour))
		}
		now = now.Add(time.Second)
		write(t, dir, v2("docker/a", time.Duration(second)*time.Second/2))
		write(t, dir, map[string]string{
			"stat":    fmt.Sprintf("cpu  %d 0 %[1]d 999 %[1]d 0 0 0 0 0\ncpu0 0 0 0 0\ncpu1 0 0 0 0\n", 50*second),
			"meminfo": "MemTotal: 8 kB\nMemFree: 1 kB\nMemAvailable: 5 kB\n",
		})
		n := uint64(second)
		answered = n
		traffic[used] = api.Traffic{Open: 4, New: 3 * n, Handshakes: 2 * n, HandshakeTime: time.Duration(n)}
		if _, err := m.read(); err != nil {
			t.Fatal(err)
		}
	}
	got, err := m.Load(t.Context(), 10*time.Second+time.Millisecond)
	want := &api.Load{
		Span: 10 * time.Second, Machine: api.Consumed{CPU: 10 * time.Second, Memory: 3 << 10}, CPUs: 2, MemoryTotal: 8 << 10,
		Tasks:     map[api.TaskID]api.Consumed{"steady": {CPU: 5 * time.Second, Memory: 70}, "new": {CPU: time.Second, Memory: 70}, "adopted": {Memory: 70}},
		Traffic:   map[netip.Addr]api.Traffic{used: {Open: 4, New: 30, Handshakes: 20, HandshakeTime: 10}, reused: {Open: 1}},
		Responses: responses(10), ResponseSpan: 10 * time.Second,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
