package main

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// questions are the lapses that a user must accept to deploy a file.
type questions struct {
	// first are those of the first deploy, on nodes with private or with public addresses.
	first []question
	// nags describe those of later deploys, which lose nothing. Each is a fault.
	nags []string
	// refusal is the planner's reason to refuse one of the deploys, whatever the user accepts.
	refusal error
	// warnings are those of the first deploy's plan, on nodes with private addresses.
	warnings []string
}

// question is a lapse of a first deploy.
type question struct {
	change.Lapse
	// id is the lapse's ID without the stack's name, which may be that of a temporary directory.
	id string
	// onlyPublic: nodes with private addresses do not ask.
	onlyPublic bool
}

// String returns the question as the list has it.
func (q question) String() string {
	if q.onlyPublic {
		return q.id + "@public"
	}
	return q.id
}

// unplanned stands in the list for the questions of a file that the planner refuses.
const unplanned = "unplanned"

// words returns the questions as the list has them, sorted.
func (q questions) words() (words []string) {
	if q.refusal != nil {
		return []string{unplanned}
	}
	for _, one := range q.first {
		words = append(words, one.String())
	}
	slices.Sort(words)
	return words
}

// The nodes' subnets. The public one is reserved for documentation.
var (
	privateSubnet = netip.MustParseAddr("10.0.0.0")
	publicSubnet  = netip.MustParseAddr("203.0.113.0")
)

// ask deploys a project on a cluster with private addresses, and on one with public addresses.
func ask(project *compose.Project) (q questions) {
	for _, subnet := range []netip.Addr{privateSubnet, publicSubnet} {
		first, nags, err := deployThrice(newCluster(subnet, 3), project.Request())
		if err != nil {
			return questions{refusal: err}
		}
		q.nags = append(q.nags, nags...)
		if subnet == privateSubnet {
			q.warnings = first.Consequences().Warnings
		}
		for _, l := range first.Lapses() {
			id := string(l.Loss) + ":" + strings.TrimPrefix(l.Name, project.Stack+"_")
			if !slices.ContainsFunc(q.first, func(known question) bool { return known.id == id }) {
				q.first = append(q.first, question{Lapse: l, id: id, onlyPublic: subnet == publicSubnet})
			}
		}
	}
	slices.Sort(q.nags)
	q.nags = slices.Compact(q.nags)
	return q
}

// deployThrice deploys a request, then the same again, and then the same with new tags of all images.
func deployThrice(c *cluster, req *api.DeployRequest) (first *change.Plan, nags []string, _ error) {
	if err := c.provide(req); err != nil {
		return nil, nil, err
	}
	first, err := deploy(c, req, sameImage)
	if err != nil {
		return nil, nil, err
	}
	for _, later := range []struct {
		name  string
		image func(string) string
	}{{"the same deploy again", sameImage}, {"a deploy with new tags", nextTag}} {
		plan, err := deploy(c, req, later.image)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", later.name, err)
		}
		for _, l := range plan.Lapses() {
			nags = append(nags, later.name+" asks: "+l.Why)
		}
	}
	return first, nags, nil
}

// deploy applies a copy of a request, with the images that image returns.
func deploy(c *cluster, req *api.DeployRequest, image func(string) string) (*change.Plan, error) {
	received, err := asReceived(req)
	if err != nil {
		return nil, err
	}
	for i := range received.Services {
		task := &received.Services[i].Task
		task.Image = image(task.Image)
	}
	if err := received.Validate(); err != nil {
		return nil, err
	}
	return c.apply(change.Deploy{DeployRequest: received})
}

// asReceived returns a copy of a request, as the leader gets it.
func asReceived(req *api.DeployRequest) (*api.DeployRequest, error) {
	sent, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	received := new(api.DeployRequest)
	return received, json.Unmarshal(sent, received)
}

func sameImage(image string) string { return image }

// nextTag returns another build of an image's version, such as postgres:17-r2 for postgres:17. A new major version of a
// database may move its files, which is worth a question.
func nextTag(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if name := image[strings.LastIndex(image, "/")+1:]; !strings.Contains(name, ":") {
		image += ":latest"
	}
	return image + "-r2"
}
