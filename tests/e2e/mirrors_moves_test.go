package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// Commands that send a mirror elsewhere return when it is there.
func TestMirrorMoves(t *testing.T) {
	m := newMirrorCase(t, lab.Options{Nodes: 4})
	m.deployWithNote(t)
	primary, second := m.sides(t)
	service, third := m.server(t).ServiceName, m.names("n1", primary, second)[0]

	m.run(t, "n1", "service", "update", "--constraint-add", "node.hostname=="+third,
		"--accept", "mirror:"+firstVolume, "--accept", "mirror:"+secondVolume, service)
	if task := m.server(t); task.NodeName != third {
		t.Fatalf("the task runs on %s, not on %s", task.NodeName, third)
	}
	m.run(t, "n1", "service", "update", "--constraint-rm", "node.hostname=="+third, service)

	for _, replicas := range []string{"1", "1", "0"} {
		m.run(t, "n1", "service", "scale", service+"="+replicas)
		primary, _ = m.sides(t)
		m.run(t, "n1", "node", "drain", primary)
		all, err := list[api.VolumeEntry](t.Context(), m.cluster, "n1", "volume", "ls")
		if err != nil || slices.ContainsFunc(all, func(v api.VolumeEntry) bool { return v.Node == primary && v.State == api.CopyCurrent }) {
			t.Fatalf("%s is drained, and the volumes are %+v (%v)", primary, all, err)
		}
		m.run(t, "n1", "node", "activate", primary)
	}
	primary, _ = m.sides(t)
	m.awaitNote(t, primary, firstVolume, "the first note")
}

// One of three managers has a copy. It leaves only when the mirror has two current copies on other nodes.
func TestMirrorRetirement(t *testing.T) {
	needMirrorCases(t)
	m := newMirrored(t, lab.Options{Nodes: 4, Managers: 3})
	m.run(t, "n1", "node", "drain", "n1")
	m.deployWithNote(t)
	leaving, second := m.sides(t)
	if leaving == "n4" { // the worker
		leaving = second
	}
	out := m.run(t, "n1", "node", "rm", "--drain", leaving)
	t.Log(out)
	all, err := list[api.VolumeEntry](t.Context(), m.cluster, "n1", "volume", "ls")
	current := slices.DeleteFunc(slices.Clone(all), func(v api.VolumeEntry) bool { return v.State != api.CopyCurrent && v.State != api.CopyMirror })
	if err != nil || len(current) != 4 || strings.Contains(out, "activate") {
		t.Fatalf("%s has left, and the volumes are %+v (%v)", leaving, all, err)
	}
	says(t, m.run(t, "n1", "cluster", "inspect"), []string{"3 (3 managers)"})
	primary, _ := m.sides(t)
	m.awaitNote(t, primary, firstVolume, "the first note")
	m.fail(t, []string{"no ready, active worker"}, "node", "rm", "--drain", primary)
	m.run(t, "n1", "node", "demote", primary)
	m.fail(t, []string{"fewer than two nodes would be left for the mirror"}, "node", "rm", "--drain", primary)
}
