package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// threeNodes counts the files that plan unchanged on three nodes, of those that do on one.
type threeNodes struct {
	onOne  int
	failed []string
}

// add plans a project whose repository the first node has in checkout. The other nodes have only the system's paths.
func (c *threeNodes) add(name string, project *compose.Project, checkout string) {
	if planOn(1, project, checkout) != nil {
		return
	}
	c.onOne++
	if err := planOn(3, project, checkout); err != nil {
		c.failed = append(c.failed, name+": "+strings.ReplaceAll(firstLine(err.Error()), checkout, ""))
	}
}

// planOn returns an error if a first deploy is refused, or leaves a task without a node or without one of its paths.
func planOn(nodes int, project *compose.Project, checkout string) error {
	c := newCluster(privateSubnet, nodes)
	req, err := asReceived(project.Request())
	if err != nil {
		return err
	}
	if err := c.provide(req); err != nil {
		return err
	}
	has := func(node api.NodeID, path string) bool {
		_, err := os.Stat(path)
		return home.IsOfSystem(path) || (node == "n1" && strings.HasPrefix(path+"/", checkout+"/") && err == nil)
	}
	deploy := change.Deploy{DeployRequest: req}
	deploy.Directories = home.Answers{Asked: home.ToAsk(req.Services), ByNode: map[api.NodeID]*api.Paths{}}
	for id := range c.in.Snapshot.Nodes {
		missing := &api.Paths{}
		for _, path := range deploy.Directories.Asked {
			if !has(id, path) {
				missing.Paths = append(missing.Paths, path)
			}
		}
		deploy.Directories.ByNode[id] = missing
	}
	plan, err := c.apply(deploy)
	if err != nil {
		return err
	}
	if waiting := plan.Consequences().Waiting; len(waiting) > 0 {
		return fmt.Errorf("%s waits: %s", waiting[0].Task, waiting[0].Reason)
	}
	return findsItsPaths(c.in.Snapshot, has)
}

// findsItsPaths returns an error for a task on a node that neither has one of its paths, nor creates it.
func findsItsPaths(snap *api.Snapshot, has func(api.NodeID, string) bool) error {
	type nodePath struct {
		node api.NodeID
		path string
	}
	created := map[nodePath]bool{}
	for _, t := range snap.Tasks {
		for _, path := range t.Creates {
			created[nodePath{t.NodeID, path}] = true
		}
	}
	for _, t := range api.Sorted(snap.Tasks) {
		for _, m := range t.Filled(snap.Nodes[t.NodeID]).Spec.Mounts {
			if m.Type == api.MountBind && t.Stack != "" && t.HasStarted() && !has(t.NodeID, m.Source) && !created[nodePath{t.NodeID, m.Source}] {
				return fmt.Errorf("%s lacks %s on %s", t.Name(), m.Source, t.NodeID)
			}
		}
	}
	return nil
}

// leastOnThree is the share of these files that must plan on three nodes.
const leastOnThree = 0.98

func (c *threeNodes) print(out io.Writer) error {
	for _, failure := range c.failed {
		fmt.Fprintln(out, "only on one node:", failure)
	}
	onThree := c.onOne - len(c.failed)
	share := float64(onThree) / float64(max(c.onOne, 1))
	fmt.Fprintf(out, "%d of the %d files that plan on one node plan unchanged on three (%.1f %%)\n", onThree, c.onOne, 100*share)
	if len(c.failed) > 0 && share < leastOnThree {
		return fmt.Errorf("fewer than %.0f %% of the files plan on three nodes", 100*leastOnThree)
	}
	return nil
}
