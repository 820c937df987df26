package history

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

var t0 = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

// busy returns a sample in which the service web uses that many cores.
func busy(cores float64) *api.ClusterUsage {
	return &api.ClusterUsage{Services: []api.ServiceUsage{{Name: "web", Usage: api.Usage{CPU: cores}}}}
}

// run adds a sample for each Interval of a span, and returns the span's end.
func run(t testing.TB, s *Store, from time.Time, span time.Duration, sample *api.ClusterUsage) time.Time {
	t.Helper()
	for at := from; at.Before(from.Add(span)); at = at.Add(Interval) {
		if err := s.Add(at, sample); err != nil {
			t.Fatal(err)
		}
	}
	return from.Add(span)
}

// cores returns the points of web as TIME=CORES.
func cores(s *Store, span time.Duration, now time.Time) string {
	var points []string
	for _, series := range s.Read(&api.HistoryRequest{Kind: api.KindService, Names: []string{"web"}, Span: span}, now).Series {
		for _, p := range series.Points {
			points = append(points, fmt.Sprintf("%v=%v", p.At.Sub(t0), p.CPU))
		}
	}
	return strings.Join(points, " ")
}

func wantCores(t *testing.T, s *Store, span time.Duration, now time.Time, want string) {
	t.Helper()
	if got := cores(s, span, now); got != want {
		t.Errorf("the last %v: %q, want %q", span, got, want)
	}
}

// A step has the means of its samples. Samples without figures do not count.
func TestMeans(t *testing.T) {
	dir := t.TempDir()
	s := New(dir)
	low := api.Usage{CPU: 1, Memory: 1 << 30, Connections: 10, NewConnections: 0.5, Requests: 2}
	high := api.Usage{CPU: 2, Memory: 3 << 30, Connections: 20, NewConnections: 1, Requests: 4, Handshake: time.Millisecond}
	for i, u := range []api.ClusterUsage{
		{
			Nodes:    []api.NodeUsage{{Name: "a", Usage: low, Tasks: 1, Disks: []api.DiskUsage{{Size: 100, Free: 90}, {Size: 10, Free: 5}}}},
			Services: []api.ServiceUsage{{Name: "a", Usage: high, Tasks: 2, Unmeasured: 1}},
		},
		{Nodes: []api.NodeUsage{{Name: "a", Usage: high, Tasks: 2, Disks: []api.DiskUsage{{Size: 10, Free: 3}}}}},
		{Nodes: []api.NodeUsage{{Name: "a", Error: "is down"}, {Name: "b", Error: "is down"}}, Services: []api.ServiceUsage{{Name: "a", Tasks: 2, Unmeasured: 2}}},
	} {
		run(t, s, t0.Add(time.Duration(i)*Interval), Interval, &u)
	}
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	mean := api.Usage{CPU: 1.5, Memory: 2 << 30, Connections: 15, NewConnections: 0.75, Requests: 3, Handshake: time.Millisecond}
	for kind, point := range map[api.Kind]api.Point{
		api.KindNode: {At: t0, Usage: mean, Disk: 0.6, Tasks: 1.5}, api.KindService: {At: t0, Usage: high, Tasks: 2},
	} {
		for _, s := range []*Store{s, New(dir)} {
			got := s.Read(&api.HistoryRequest{Kind: kind, Span: 2 * time.Hour}, t0.Add(time.Minute))
			if diff := cmp.Diff(&api.History{Step: time.Minute, Series: []api.Series{{Name: "a", Points: []api.Point{point}}}}, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", kind, diff)
			}
		}
	}
}

// A step's quantiles and share of errors are those of all its responses: a quiet sample does not count like a busy one.
func TestResponses(t *testing.T) {
	const fast, slow = 917 * time.Microsecond, 939012 * time.Microsecond // the middles of two buckets
	good := api.Responses{Times: map[api.TimeBucket]uint64{api.BucketOf(fast): 45}}
	bad := api.Responses{Times: map[api.TimeBucket]uint64{api.BucketOf(slow): 10}, Errors: 10}
	dir := t.TempDir()
	s := New(dir)
	web := func(d api.ServiceDetail) *api.ClusterUsage {
		return &api.ClusterUsage{Services: []api.ServiceUsage{{ID: "s", Name: "web"}}, Details: map[api.ServiceID]api.ServiceDetail{"s": d}}
	}
	now := run(t, s, t0, Interval, web(api.ServiceDetail{Version: 7, Responses: good}))
	now = run(t, s, now, Interval, web(api.ServiceDetail{
		Responses: good.Plus(bad), Versions: []api.VersionUsage{{Version: 7, Responses: good}, {Version: 9, Responses: bad}},
	}))
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	series := func(version api.Index, u api.Usage) api.Series {
		return api.Series{Name: "web", Version: version, Points: []api.Point{{At: t0, Usage: u}}}
	}
	for versions, want := range map[bool][]api.Series{
		false: {series(0, api.Usage{Errors: 0.1, Median: fast, P99: slow})},
		true:  {series(7, api.Usage{Median: fast, P99: fast}), series(9, api.Usage{Errors: 1, Median: slow, P99: slow})},
	} {
		got := New(dir).Read(&api.HistoryRequest{Kind: api.KindService, Span: 2 * time.Hour, Versions: versions}, now)
		if diff := cmp.Diff(want, got.Series); diff != "" {
			t.Errorf("versions: %v (-want +got):\n%s", versions, diff)
		}
	}
}

// The files of version 0.2 stay readable.
func TestFirstFormat(t *testing.T) {
	s := New(t.TempDir())
	data := append(binary.AppendVarint([]byte{1}, t0.Unix()), "\x01\x03\x01\x64\x00\x00\x00\x00\x00\x00\x00\x00web"...)
	if err := overwrite(s.rings[0].file(t0), binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))); err != nil {
		t.Fatal(err)
	}
	wantCores(t, s, time.Hour, t0, "0s=0.01")
}

// After more than a week each span is complete, in at most 400 points, and the files are within
// the limit even if each has its maximum size.
func TestWeek(t *testing.T) {
	dir := t.TempDir()
	s, now := New(dir), t0
	for _, r := range s.rings { // each by itself, with a sample for each step
		for at := t0.Add(-r.span - 5*r.step); !at.After(t0); at = at.Add(r.step) {
			if err := r.add(at, map[key]sums{{kind: api.KindService, name: "web"}: sumsOf(api.Point{}, api.Responses{})}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for span, want := range map[time.Duration]int{
		10 * time.Minute: 61, time.Hour: 361, 2 * time.Hour: 121, 6 * time.Hour: 361, 24 * time.Hour: 289, api.MaxHistory: 337, 2 * api.MaxHistory: 337,
	} {
		if got := len(strings.Fields(cores(s, span, now))); got != want {
			t.Errorf("%v has %d points, want %d", span, got, want)
		}
	}
	wantCores(t, s, api.MaxHistory, now.Add(api.MaxHistory+time.Hour), "")
	if most := len(sizes(t, dir))*maxStepSize + 4*maxEventsSize; most > 63e6 {
		t.Errorf("the files may take %d bytes", most)
	}
}

// sizes returns the sizes of all files below a directory.
func sizes(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	all := make(map[string]int64)
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			all[path] = info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// crowd returns a sample of 50 nodes and many services. Later services use more memory.
func crowd(stack string, services int) *api.ClusterUsage {
	u, load := &api.ClusterUsage{}, api.Usage{CPU: 0.25, Connections: 40, NewConnections: 12, Handshake: time.Millisecond}
	for i := range 50 {
		u.Nodes = append(u.Nodes, api.NodeUsage{Name: fmt.Sprint("node-", i)})
	}
	for i := range services {
		load.Memory = int64(i+1) << 20
		u.Services = append(u.Services, api.ServiceUsage{Name: fmt.Sprintf("%s_service%05d", stack, i), Usage: load, Tasks: 4})
	}
	return u
}

// Of too many services those with the least load are dropped, and never a node.
func TestTooManyServices(t *testing.T) {
	dir := t.TempDir()
	s, now := New(dir), t0
	for round := range 6 {
		now = run(t, s, now, Interval, crowd(fmt.Sprint("stack", round), 3000))
	}
	for file, size := range sizes(t, dir) {
		if size > maxStepSize {
			t.Errorf("%s has %d bytes", file, size)
		}
	}
	s = New(dir)
	if got := len(s.Read(&api.HistoryRequest{Kind: api.KindNode, Span: api.MaxHistory}, now).Series); got != 50 {
		t.Errorf("%d nodes are kept", got)
	}
	kept := s.Read(&api.HistoryRequest{Kind: api.KindService, Span: Interval}, now).Series
	if n := len(kept); n < 900 || kept[0].Name != fmt.Sprintf("stack5_service%05d", 3000-n) || kept[n-1].Name != "stack5_service02999" {
		t.Errorf("%d services are kept, from %s to %s", n, kept[0].Name, kept[n-1].Name)
	}
}

// An answer for many names has longer steps.
func TestLargeAnswers(t *testing.T) {
	s := New(t.TempDir())
	now := run(t, s, t0, 10*time.Minute, crowd("shop", 500))
	h := s.Read(&api.HistoryRequest{Kind: api.KindService, Span: 10 * time.Minute}, now)
	if points := h.Series[0].Points; h.Step != 4*Interval || len(h.Series) != 500 || len(points) != 15 || points[14].CPU != 0.25 {
		t.Errorf("%d series in steps of %v, the first with %+v", len(h.Series), h.Step, points)
	}
}

func BenchmarkSparklines(b *testing.B) {
	s := New(b.TempDir())
	now := run(b, s, t0, 10*time.Minute, crowd("shop", 500))
	for b.Loop() {
		s.Read(&api.HistoryRequest{Kind: api.KindService, Span: 10 * time.Minute}, now)
	}
}

// A crash loses less than a minute of the long steps, and they continue after the restart.
func TestCrash(t *testing.T) {
	dir := t.TempDir()
	now := run(t, New(dir), t0, time.Minute+Interval, busy(1))
	s := New(dir)
	now = run(t, s, now, time.Minute, busy(3))
	wantCores(t, s, 80*time.Second, now, "50s=1 1m0s=1 1m10s=3 1m20s=3 1m30s=3 1m40s=3 1m50s=3 2m0s=3")
	wantCores(t, s, api.MaxHistory, now, "0s=2")
}

// Samples with a wrong time are not shown later, and leave the others in place.
func TestClockJumps(t *testing.T) {
	for _, jump := range []time.Duration{400 * 24 * time.Hour, -400 * 24 * time.Hour, -70 * 365 * 24 * time.Hour} {
		s := New(t.TempDir())
		now := run(t, s, t0, 2*time.Minute, busy(1))
		run(t, s, now.Add(jump), time.Minute, busy(9))
		now = run(t, s, now.Add(time.Minute), time.Minute, busy(1))
		wantCores(t, s, 6*time.Hour, now, "0s=1 1m0s=1 3m0s=1")
	}
}

func TestDamagedFiles(t *testing.T) {
	dir := t.TempDir()
	s := New(dir)
	now := run(t, s, t0, time.Minute, busy(1))
	for i, damage := range []func([]byte) []byte{
		func([]byte) []byte { return nil },
		func(b []byte) []byte { return b[:len(b)-1] },
		func(b []byte) []byte { b[12]++; return b },
		func(b []byte) []byte { return append(b, make([]byte, 1<<20)...) },
	} {
		file := s.rings[0].file(t0.Add(time.Duration(i+1) * Interval))
		data, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, damage(data), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s = New(dir)
	wantCores(t, s, time.Hour, now, "0s=1 50s=1")
	run(t, s, t0.Add(4*Interval), Interval, busy(2))
	wantCores(t, New(dir), time.Hour, now, "0s=1 40s=2 50s=1")
}

// On a full disk the history stays readable. It goes on when there is room again.
func TestFullDisk(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	s, events := New(dir), NewEvents(dir)
	now := run(t, s, t0, Interval, busy(1))
	filler := filepath.Join(dir, "filler")
	if err := os.WriteFile(filler, make([]byte, 2<<20), 0o600); err == nil {
		t.Fatal("the disk is not full")
	}
	if s.Add(now, busy(2)) == nil || events.Add([]api.ClusterEvent{{At: now}}) == nil {
		t.Error("a write to a full disk succeeds")
	}
	wantCores(t, s, time.Hour, now, "0s=1 10s=2")
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	now = run(t, s, now.Add(Interval), Interval, busy(3))
	wantCores(t, New(dir), time.Hour, now, "0s=1 10s=2 20s=3")
}
