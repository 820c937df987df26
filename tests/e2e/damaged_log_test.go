package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
	"github.com/orch-dev/orch/tests/need"
)

// TestDamagedLog follows "A manager's log is damaged" in docs/on-call.md, on the node of a mirror's primary. The next
// primary then loses its whole state directory.
func TestDamagedLog(t *testing.T) {
	t.Parallel()
	need.Program(t, "docker")
	m := newMirrored(t, lab.Options{Nodes: 3, Managers: 3, Datapath: lab.DatapathTC})
	m.deploys(t)
	m.tree = m.describe(t)
	t.Run("advice", func(t *testing.T) { m.joinsAsNewNode(t, m.followDamagedLog) })
	t.Run("lost directory", func(t *testing.T) { m.joinsAsNewNode(t, m.loseStateDir) })
	t.Run("stray container", m.testStrayContainer)
}

// joinsAsNewNode lets the primary's machine lose its identity while the writer runs there, and joins it again.
func (m *mirrored) joinsAsNewNode(t *testing.T, loseIdentity func(t *testing.T, node string)) {
	node, _ := m.sides(t)
	m.writes(t)
	former, acknowledged := m.server(t).NodeID, m.count(t).Done
	mountPoint := filepath.Dir(m.path(t, node, firstVolume))
	forNodes(t, m.StopDaemon, node)
	m.off = []string{node}
	loseIdentity(t, node)
	m.run(t, m.asked(), "node", "rm", "--force", "--await-volumes", node)
	forNodes(t, m.Start, node)
	m.joinAs(t, node, api.RoleManager, m.asked())

	left, err := m.engine.containers(t.Context(), m.Options().Name, true, "orch.node="+string(former))
	mustDo(t, err)
	for _, c := range left {
		t.Errorf("the container %s of the former node is %s", c.Names[0], c.State)
	}
	m.goesOn(t, acknowledged)
	m.off = nil
	m.sides(t)
	mounts, err := os.ReadFile("/proc/self/mounts")
	mustDo(t, err)
	if m.server(t).NodeName != node && strings.Contains(string(mounts), mountPoint) {
		t.Errorf("the former node's mirror is still mounted on %s", mountPoint)
	}
}

// followDamagedLog damages a manager's log, and deletes what the daemon's message names.
func (m *mirrored) followDamagedLog(t *testing.T, node string) {
	dir := m.find(node).StateDir
	file := filepath.Join(dir, "raft", "log", "log.db")
	data, err := os.ReadFile(file)
	mustDo(t, err)
	clear(data[2*os.Getpagesize():]) // all but the two meta pages
	mustDo(t, os.WriteFile(file, data, 0o600))
	_ = m.Start(t.Context(), node) // the daemon may answer before it reads the log
	var log []byte
	await(t, patience, "the daemon reports the damage", func() (err error) {
		log, err = os.ReadFile(filepath.Join(dir, "daemon.log"))
		if err == nil && !strings.Contains(string(log), "is damaged") {
			err = fmt.Errorf("its log has %d bytes without that", len(log))
		}
		return err
	})
	_, advice, _ := strings.Cut(string(log), "is damaged")
	says(t, advice, []string{"`orch node rm", "delete only node.json", "join again"})
	forNodes(t, m.StopDaemon, node)
	mustDo(t, os.Remove(filepath.Join(dir, "node.json")))
	if !m.note(t, node).Whole {
		t.Error("the node has no whole copy of the mirror")
	}
}

// loseStateDir moves the daemon's files away, as earlier versions advised. The lab's own files stay.
func (m *mirrored) loseStateDir(t *testing.T, node string) {
	dir := m.find(node).StateDir
	away := filepath.Join(dir, "away")
	mustDo(t, os.Mkdir(away, 0o700))
	for _, name := range []string{"node.json", "raft", "mirrors"} {
		mustDo(t, os.Rename(filepath.Join(dir, name), filepath.Join(away, name)))
	}
}

// testStrayContainer runs the command that doctor gives for a task of another daemon.
func (c *cluster) testStrayContainer(t *testing.T) {
	const check = "stray containers"
	name := "stray-" + rand(t)
	labels := map[string]string{
		labelLab: c.Options().Name, labelNode: "n1", labelRole: roleTask, labelTask: name, "orch.cluster": "another", "orch.node": name,
	}
	made, err := c.engine.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Name:       name,
		Config:     &container.Config{Image: probeImage("v1"), Labels: labels, StopTimeout: new(1)},
		HostConfig: &container.HostConfig{NetworkMode: "none"},
	})
	mustDo(t, err)
	_, err = c.engine.ContainerStart(t.Context(), made.ID, client.ContainerStartOptions{})
	mustDo(t, err)
	c.awaitFaults(t, "n1", check, "", finding{"n1", doctor.Warn, name, "label=orch.node=" + name, "reset-a-node"})
	for _, f := range examineFrom(t, c, "n1") {
		if f.Check == check {
			command := strings.Split(f.Do, "`")[1]
			if out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", command, err, out)
			}
		}
	}
	c.awaitFaults(t, "n1", check, "")
}
