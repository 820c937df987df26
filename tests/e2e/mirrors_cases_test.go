package e2e

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

func needMirrorCases(t *testing.T) {
	t.Helper()
	if os.Getenv("ORCH_MIRROR_CASES") == "" {
		t.Skip("run `make test-mirror-cases`")
	}
}

// newMirrorCase returns the manager n1, which is drained, and some workers. So the loss of copies costs no quorum.
func newMirrorCase(t *testing.T, options lab.Options) *mirrored {
	t.Helper()
	needMirrorCases(t)
	options.Managers = 1
	m := newMirrored(t, options)
	m.run(t, "n1", "node", "drain", "n1")
	return m
}

// deployWithNote deploys the writer, and adds a file to its first volume.
func (m *mirrored) deployWithNote(t *testing.T) {
	t.Helper()
	m.deploys(t)
	m.setNote(t, "the first note")
}

func (m *mirrored) setNote(t *testing.T, text string) {
	t.Helper()
	primary, _ := m.sides(t)
	mustDo(t, os.WriteFile(filepath.Join(m.path(t, primary, firstVolume), "note"), []byte(text), 0o644))
	m.tree = m.describe(t)
}

// awaitNote waits until a node has a volume with the note.
func (m *mirrored) awaitNote(t *testing.T, node, volume, want string) {
	t.Helper()
	await(t, patience, volume+" on "+node+" has the note", func() error {
		if got, err := os.ReadFile(filepath.Join(m.inEngine(t)[node+"/"+volume], "note")); string(got) != want {
			return errors.Join(fmt.Errorf("it has %q, want %q", got, want), err)
		}
		return nil
	})
}

// Replication goes on while the primary's daemon is away, and a daemon of another version steers the old processes.
func TestMirrorUpgrade(t *testing.T) {
	program := filepath.Join(t.TempDir(), "orch")
	mustDo(t, os.Link(orchProgram, program))
	m := newMirrorCase(t, lab.Options{Nodes: 4, Binary: program, Lease: 5 * time.Minute})
	m.deployWithNote(t)
	primary, second := m.sides(t)
	task, before := m.server(t), m.note(t, primary)
	buildNext(t, program+".new")
	mustDo(t, os.Rename(program+".new", program))

	for _, stop := range []func(context.Context, string) error{m.StopDaemon, m.KillDaemon} {
		mustDo(t, errors.Join(stop(t.Context(), primary), stop(t.Context(), second)))
		m.replicates(t, primary, second)
		mustDo(t, m.Start(t.Context(), second))
		m.start(t, primary)
		m.replicates(t, primary, second)
	}
	await(t, patience, "both nodes report the next version", func() error {
		nodes, err := m.nodes(t.Context(), "n1")
		for _, n := range nodes {
			if (n.Hostname == primary || n.Hostname == second) && n.Info.OrchVersion != nextVersion {
				err = fmt.Errorf("%s runs %q", n.Hostname, n.Info.OrchVersion)
			}
		}
		return err
	})
	if after := m.note(t, primary); after != before {
		t.Errorf("the mirror has changed from %+v to %+v", before, after)
	}

	m.rejoins(t, primary, second)
	m.stillHas(t, task)
}

// rejoins cuts the power of the second copy's node, and checks the mirror after its return.
func (m *mirrored) rejoins(t *testing.T, primary, second string) {
	t.Helper()
	m.kill(t, second)
	m.writes(t)
	m.start(t, second)
	m.awaitSides(t, primary, second)
	m.replicates(t, primary, second)
	m.writes(t)
}

// replicates checks that the second copy's image has a write when that returns.
func (m *mirrored) replicates(t *testing.T, primary, second string) {
	t.Helper()
	mark := []byte(cryptorand.Text())
	mustDo(t, os.WriteFile(filepath.Join(m.path(t, primary, secondVolume), "mark"), mark, 0o644))
	image, err := os.ReadFile(filepath.Join(m.images(second), secondVolume, "disk.img"))
	if mustDo(t, err); !bytes.Contains(image, mark) {
		t.Fatalf("the copy on %s lacks a write on %s", second, primary)
	}
}

func (m *mirrored) awaitSides(t *testing.T, primary, second string) {
	t.Helper()
	await(t, patience, "the copies are on "+primary+" and "+second, func() error {
		if a, b := m.sides(t); a != primary || b != second {
			return fmt.Errorf("they are on %s and %s", a, b)
		}
		return nil
	})
}

// A container outside orch keeps a mirror from its switch. orch names the container, and leaves it running.
func TestMirrorObstacle(t *testing.T) {
	m := newMirrorCase(t, lab.Options{Nodes: 3, Lease: time.Minute})
	m.deployWithNote(t)
	primary, second := m.sides(t)
	before, name := m.count(t).Done, fmt.Sprint("outsider-", os.Getpid())
	volume := filepath.Base(filepath.Dir(m.path(t, primary, firstVolume)))
	made, err := m.engine.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Name:       name,
		Config:     &container.Config{Image: probeImage("v1"), Labels: map[string]string{labelRun: strconv.Itoa(os.Getpid())}},
		HostConfig: &container.HostConfig{NetworkMode: "none", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: volume, Target: "/data"}}},
	})
	mustDo(t, err)
	t.Cleanup(func() { m.engine.remove(context.WithoutCancel(t.Context()), made.ID) })
	_, err = m.engine.ContainerStart(t.Context(), made.ID, client.ContainerStartOptions{})
	mustDo(t, err)

	m.run(t, "n1", "node", "drain", "--detach", primary)
	obstacle := "container " + name + " uses the volume, and is no task: stop it"
	m.explains(t, obstacle)
	says(t, m.run(t, "n1", "top"), []string{obstacle})
	if found, err := m.engine.ContainerInspect(t.Context(), made.ID, client.ContainerInspectOptions{}); err != nil || !found.Container.State.Running {
		t.Errorf("the container does not run: %v", err)
	}
	mustDo(t, m.engine.remove(t.Context(), made.ID))
	m.awaitSides(t, second, primary)
	m.goesOn(t, before)
}

// A former primary returns after its mirror has ended. Its files become a volume with another name, which no task gets.
func TestMirrorReturn(t *testing.T) {
	m := newMirrorCase(t, lab.Options{Nodes: 3})
	m.deployWithNote(t)
	former, heir := m.sides(t)
	m.kill(t, former)
	m.server(t)
	m.run(t, "n1", "volume", "unmirror", firstVolume)
	task := m.server(t)
	mustDo(t, os.WriteFile(filepath.Join(m.path(t, heir, firstVolume), "note"), []byte("a later note"), 0o644))

	m.start(t, former)
	m.awaitNote(t, former, m.awaitRetired(t, former), "the first note")
	m.awaitCopies(t, firstVolume, map[string]api.CopyState{heir: api.CopyCurrent})
	m.stillHas(t, task)
	m.do(t, nil, "restart", writerService)
	if now := m.server(t); now.NodeName != heir {
		t.Errorf("the task runs on %s, which has an old copy", now.NodeName)
	}
	m.awaitNote(t, heir, firstVolume, "a later note")
}

// The cluster is restored to a state whose mirrors have been made anew since. The commands of the advice bring the newest files back.
func TestMirrorOldState(t *testing.T) {
	m := newMirrorCase(t, lab.Options{Nodes: 3})
	m.deployWithNote(t)
	m.run(t, "n1", "volume", "backup", firstVolume)
	file, key := filepath.Join(t.TempDir(), "state"), strings.TrimSpace(m.run(t, "n1", "cluster", "backup-key", "-q"))
	m.run(t, "n1", "cluster", "backup", file)
	m.run(t, "n1", "volume", "restore", "--yes", firstVolume)
	m.setNote(t, "after the saved state")
	primary, _ := m.sides(t)

	m.renew(t, "n1")
	if out, err := m.given(t, "n1", key, "cluster", "restore", file); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	m.explains(t, "`orch volume restore "+firstVolume+"`")
	m.explains(t, "`orch volume use "+firstVolume+" --content NAME`")
	kept := m.awaitRetired(t, primary)
	m.awaitNote(t, primary, kept, "after the saved state")
	m.do(t, nil, "volume", "use", "--yes", firstVolume, "--content", kept, "--node", primary) // the second copy may have got the same name
	m.sides(t)
	if diff := cmp.Diff(m.tree, m.describe(t)); diff != "" {
		t.Errorf("the files (-before +now):\n%s", diff)
	}
	m.writes(t)
}

// awaitRetired returns the volume with the files of a node's former copy.
func (m *mirrored) awaitRetired(t *testing.T, node string) (kept string) {
	t.Helper()
	await(t, patience, "the copy of "+node+" is listed as a plain volume", func() error {
		all, err := list[api.VolumeEntry](t.Context(), m.cluster, "n1", "volume", "ls")
		i := slices.IndexFunc(all, func(e api.VolumeEntry) bool {
			return e.Node == node && strings.HasPrefix(e.Name, firstVolume+"_mirror-")
		})
		if i < 0 {
			return errors.Join(fmt.Errorf("%+v", all), err)
		}
		kept = all[i].Name
		return nil
	})
	return kept
}
