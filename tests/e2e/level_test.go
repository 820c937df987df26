package e2e

import (
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// deploysVariable is the number of deploys and job runs of TestLevel (`make test-long`).
const deploysVariable = "ORCH_DEPLOYS"

// gauge is the use of one resource. It counts as level while it grows by at most a fifth, plus slack.
type gauge struct{ value, slack float64 }

// TestLevel deploys a new image and runs a job, again and again. Nothing may grow between the end of the first fifth
// and the last round. The first fifth must fill the histories of releases, tasks and runs: use 100 rounds or more.
func TestLevel(t *testing.T) {
	rounds := setting(t, deploysVariable, 0)
	if rounds == 0 {
		t.Skipf("%s is not set", deploysVariable)
	}
	engines := map[string]*ownEngine{"n1": startEngine(t), "n2": startEngine(t)}
	c := newCluster(t, lab.Options{
		Nodes: 2, Managers: 1, Datapath: lab.DatapathTC, ImageMaxAge: time.Second,
		Engines: map[string]string{"n1": engines["n1"].socket, "n2": engines["n2"].socket},
	})
	c.Setenv("DOCKER_HOST", engines["n1"].socket)
	c.Setenv("DOCKER_BUILDKIT", "0") // BuildKit's cache is the engine's to limit
	src := newSource(t, `services:
  web:
    build: .
    image: `+sourceImage+`
    ports: ["8085:8080"]
    configs: [version]
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 0s}}
jobs:
  report:
    build: .
    image: `+sourceImage+`
    command: [job]
    triggers: {manual: true}
configs:
  version: {file: version}
`)
	var early map[string]gauge
	for round := 1; round <= rounds; round++ {
		src.deploy(t, c, round)
		c.run(t, "n1", "job", "run", "shop_report")
		if round == max(1, rounds/5) {
			early = c.lowestGauges(t, engines)
		}
	}
	last := c.lowestGauges(t, engines)
	for _, name := range api.SortedKeys(early) {
		from, to := early[name], last[name]
		t.Logf("%-24s %12.0f %12.0f", name, from.value, to.value)
		if to.value > 1.2*from.value+from.slack {
			t.Errorf("%s: grew from %.0f to %.0f", name, from.value, to.value)
		}
	}
}

// lowestGauges returns the lowest values of an idle period, in which the leader removes old images by itself.
func (c *cluster) lowestGauges(t *testing.T, engines map[string]*ownEngine) map[string]gauge {
	t.Helper()
	const idle, each = 150 * time.Second, 5 * time.Second // nodes keep exported images for two minutes
	lowest := c.gauges(t, engines)
	for range idle / each {
		time.Sleep(each)
		for name, g := range c.gauges(t, engines) {
			lowest[name] = gauge{min(g.value, lowest[name].value), g.slack}
		}
	}
	return lowest
}

func (c *cluster) gauges(t *testing.T, engines map[string]*ownEngine) map[string]gauge {
	t.Helper()
	const mb = 1 << 20
	backup := filepath.Join(t.TempDir(), "state")
	c.run(t, "n1", "cluster", "backup", backup)
	all := map[string]gauge{"replicated state": {diskUse(backup), 8 << 10}}
	for name, e := range engines {
		node, metrics := c.find(name), c.scrape(t, name)
		info, err := e.Info(t.Context(), client.InfoOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for what, g := range map[string]gauge{
			"images":           {float64(info.Info.Images), 2},
			"containers":       {float64(info.Info.Containers), 2},
			"engine's disk":    {diskUse(info.Info.DockerRootDir, "merged"), 4 * mb},
			"orch's disk":      {diskUse(node.StateDir, "raft", "history") + diskUse(node.RunDir), mb},
			"Raft's disk":      {diskUse(filepath.Join(node.StateDir, "raft")), 64 * mb}, // the log grows until a snapshot
			"heap":             {metrics.sum("go_memstats_heap_alloc_bytes"), 8 * mb},
			"resident memory":  {metrics.sum("process_resident_memory_bytes"), 32 * mb},
			"file descriptors": {metrics.sum("process_open_fds"), 4},
			"goroutines":       {metrics.sum("go_goroutines"), 4},
		} {
			all[name+": "+what] = g
		}
		counts, err := mapEntries(node.PinDir)
		if err != nil {
			t.Fatal(err)
		}
		for table, n := range counts {
			all[name+": map "+table] = gauge{float64(n), 4}
		}
	}
	return all
}

// diskUse returns the bytes of the files below root, without directories of some names.
func diskUse(root string, but ...string) (bytes float64) {
	filepath.Walk(root, func(_ string, info fs.FileInfo, err error) error {
		switch {
		case err != nil: // removed meanwhile
		case info.IsDir() && slices.Contains(but, info.Name()):
			return fs.SkipDir
		default:
			bytes += float64(info.Size())
		}
		return nil
	})
	return bytes
}
