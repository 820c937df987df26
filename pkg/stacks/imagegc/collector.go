package imagegc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// interval is the time between two rounds. After a deploy, the leader looks every arrivalPoll whether its tasks have
	// their images. A round then follows at once, because a registry's token may end with the pipeline's job.
	interval    = time.Minute
	arrivalPoll = time.Second
	// engineTimeout limits a node's answer.
	engineTimeout = 30 * time.Second
)

// copyRetries spares the registry, which may count each attempt.
var copyRetries = wait.Backoff{First: interval / 2, Last: time.Hour, Factor: 2}

// failure says how often a copy has failed in a row.
type failure struct {
	count   int
	retryAt time.Time
}

// failures has the failed copies by engine, and by the image's first key.
type failures map[string]map[string]failure

// of counts an engine's failures. A node that hangs with one image probably does so with the next.
func (f failures) of(e *engine) (count int) {
	for _, failure := range f[e.Engine] {
		count += failure.count
	}
	return count
}

// note records the result of a copy.
func (f failures) note(c imageCopy, succeeded bool, now time.Time) {
	engine, image := c.to.Engine, c.keys()[0]
	if succeeded {
		delete(f[engine], image)
		return
	}
	if f[engine] == nil {
		f[engine] = map[string]failure{}
	}
	count := f[engine][image].count + 1
	f[engine][image] = failure{count, now.Add(copyRetries.After(count))}
}

// forgetOld removes the failures of copies that have not been tried again.
func (f failures) forgetOld(now time.Time) {
	maps.DeleteFunc(f, func(_ string, byImage map[string]failure) bool {
		maps.DeleteFunc(byImage, func(_ string, f failure) bool { return now.Sub(f.retryAt) > copyRetries.Last })
		return len(byImage) == 0
	})
}

// collector is the leader's part: it asks the nodes for their images, and applies the plans.
type collector struct {
	releases func(*api.Snapshot) ([]api.Release, error)
	holds    holds
	deployed chan struct{} // has a value after a deploy, or after a round that has left copies
	// removing is held from a survey to its last removal. Otherwise two plans could keep different copies of an
	// image, and together remove all.
	removing wait.Mutex
}

// built holds a built image for its deploy, and has the nodes of the building engine claim it.
func (c *collector) built(ctx context.Context, m *feature.Manager, built *api.BuiltImage) {
	c.holds.build(built.ID, m.Now())
	nodes := find.ReadyNodes(m.Replica.Snapshot(), func(n *api.Node) bool { return !n.Info.EngineSilent })
	feature.AskNodes(ctx, m, api.CallClaimImage, nodes, built, feature.CheckTimeout) // an unclaimed image only stays
}

// holdDuringDeploy holds a request's images until the request ends.
func (c *collector) holdDuringDeploy(ctx context.Context, m *feature.Manager, req *api.DeployRequest) (warnings []string, _ error) {
	var keys []string
	for i := range req.Services {
		keys = append(keys, keysOfSpec(&req.Services[i].Task)...)
	}
	release := c.holds.deploy(keys, m.Now())
	context.AfterFunc(ctx, func() {
		release()
		c.hurry()
	})
	return nil, nil
}

// hurry has the next round begin as soon as the tasks have their images.
func (c *collector) hurry() {
	select {
	case c.deployed <- struct{}{}:
	default:
	}
}

func (c *collector) run(ctx context.Context, m *feature.Manager) {
	failed := failures{}
	for arriving := map[api.ImagePin]bool(nil); c.awaitRound(ctx, m, arriving); {
		s, res, err := c.collect(ctx, m, false, false)
		if err != nil {
			m.Log.Warn("cannot remove old images", "err", err)
			continue
		}
		for _, failure := range res.Failures {
			m.Log.Debug("old images may remain", "why", failure)
		}
		now := m.Now()
		failed.forgetOld(now)
		s.failures, arriving = failed, arrivingImages(s.snap, now)
		for _, next := range s.planCopies(now) {
			if m.Now().Sub(now) >= interval { // the plan may be outdated, and removals are due
				c.hurry()
				break
			}
			succeeded := next.apply(ctx, m)
			failed.note(next, succeeded, m.Now())
		}
	}
}

// awaitRound waits for the next round. That begins early when one of the awaited images has arrived, or after a deploy
// whose tasks await none. It returns false when ctx has ended.
func (c *collector) awaitRound(ctx context.Context, m *feature.Manager, awaited map[api.ImagePin]bool) bool {
	due := time.After(interval)
	for isDeployed := false; ; {
		var poll <-chan time.Time
		if isDeployed || len(awaited) > 0 {
			poll = time.After(arrivalPoll)
		}
		select {
		case <-ctx.Done():
			return false
		case <-due:
			return true
		case <-c.deployed:
			isDeployed = true
		case <-poll:
			arriving := arrivingImages(m.Replica.Snapshot(), m.Now())
			hasArrived := func(pin api.ImagePin) bool { return !arriving[pin] }
			if len(arriving) == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(awaited)), hasArrived) {
				return true
			}
			awaited = arriving
		}
	}
}

// collect removes the images that are due, or all unused images. With onlyPlan, it only lists them.
func (c *collector) collect(ctx context.Context, m *feature.Manager, all, onlyPlan bool) (*survey, *api.PrunedImages, error) {
	c.removing.Lock()
	defer c.removing.Unlock()
	s, failures, err := c.survey(ctx, m)
	if err != nil {
		return nil, nil, err
	}
	res := &api.PrunedImages{Images: []api.PrunedImage{}, Failures: failures}
	failed := make(map[*engine]bool) // an engine that hangs would delay each of its images
	for _, p := range s.planRemovals(all) {
		if failed[p.engine] || p.image.HasKey(c.needed(m)) { // a deploy may have come since the survey
			continue
		}
		if !onlyPlan {
			if err := p.remove(ctx, m); err != nil {
				failed[p.engine] = api.CodeOf(err) == api.CodeUnavailable
				res.Failures = append(res.Failures, fmt.Sprintf("%s: %v", p.node.Hostname, err))
				continue
			}
		}
		res.Images = append(res.Images, api.PrunedImage{Node: p.node.Hostname, ID: p.image.ID, Name: p.image.Name, Size: p.image.Size})
	}
	return s, res, nil
}

// needed returns the keys of the images that must stay on all nodes.
func (c *collector) needed(m *feature.Manager) []string {
	held := c.holds.keys(m.Now()) // first: a hold ends after the state names its image
	return append(held, needed(m.Replica.Snapshot())...)
}

// survey asks the nodes for their images. failures names the nodes that did not answer.
func (c *collector) survey(ctx context.Context, m *feature.Manager) (s *survey, failures []string, err error) {
	req, snap := &api.NodeImagesRequest{Needed: c.needed(m)}, m.Replica.Snapshot()
	s = &survey{}
	var asked []*api.Node
	for _, n := range find.Nodes(snap) {
		if n.State == api.NodeReady && !n.Info.EngineSilent {
			asked = append(asked, n)
		} else {
			failures = append(failures, n.Hostname+": the node or its Docker Engine is down")
		}
	}
	for at, a := range feature.AskNodes(ctx, m, api.CallNodeImages, asked, req, engineTimeout).Nodes {
		if a.Answer == nil {
			failures = append(failures, a.Hostname+": "+a.Error)
		} else {
			s.engines = append(s.engines, &engine{asked[at], a.Answer})
		}
	}
	s.snap = m.Replica.Snapshot()
	releases, err := c.releases(s.snap)
	s.needs = needsOf(s.snap, releases)
	return s, failures, err
}

func (p placed) remove(ctx context.Context, m *feature.Manager) error {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	if !m.Leads() {
		return api.Errorf(api.CodeUnavailable, "the leader has changed: try again")
	}
	_, err := rpc.Do(ctx, m.Peers.Node(p.node), api.CallRemoveImage, &api.ImageRequest{ID: p.image.ID})
	if err == nil {
		m.Log.Info("image removed", "node", p.node.Hostname, "image", p.image.Name, "id", p.image.ID, "unused", p.image.Unused.Round(time.Second))
	} else if ctx.Err() != nil {
		err = api.Errorf(api.CodeUnavailable, "did not remove image %s within %v", p.image.ID, engineTimeout)
	}
	return err
}

// apply reports whether the node has the image now. The copy gets no name, because a later deploy must not find an old
// image under a tag.
func (c imageCopy) apply(ctx context.Context, m *feature.Manager) bool {
	lacks, err := Deliver(ctx, m, c.to.node, feature.FetchImage{Image: c.image.Image, Pin: c.image.Pin, Auth: c.image.RegistryAuth, Untagged: true})
	if err != nil {
		lacks = err.Error()
	}
	if lacks != "" && ctx.Err() == nil {
		m.Log.Warn("cannot give a second node an image", "image", c.image.Image, "node", c.to.node.Hostname, "err", lacks)
	}
	return lacks == ""
}
