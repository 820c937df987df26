package releases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// The history and a rollback give the same reasons.
func TestHistorySaysWhatARollbackSays(t *testing.T) {
	c := newCluster(t)
	onHost := service("db", "db:1")
	onHost.Task.NetworkMode, onHost.Networks = api.NetworkHost, nil
	c.do(deploy(onHost))
	c.do(deploy(guarded("db", "db:2", 5432, "198.51.100.0/24"))) // its last form
	c.do(withFile(deploy(service("web", "web:1")), api.ClassSecret, "key", "hunter22"))
	c.do(withFile(deploy(service("web", "web:2")), api.ClassConfig, "site", "old"))
	c.do(withFile(deploy(service("web", "web:3")), api.ClassConfig, "taken", "old"))
	c.do(change.CreateNetwork{Spec: api.NetworkSpec{Name: "shared"}})
	d := deploy(service("web", "web:4"))
	d.Networks, d.Services[0].Networks = []api.NetworkSpec{{Name: "shared", External: true}}, []string{"shared"}
	c.do(d)
	c.do(deploy(service("web", "web:5")))
	c.do(deploy(service("web", "web:6")))
	c.commit(api.Change{Network: c.snap().NetworkByName("shared"), Delete: true})
	c.commit(api.Change{File: change.NewFile(api.FileSpec{Class: api.ClassConfig, Name: "taken"}, "blog", c.newID, c.now)})

	var got []string
	for _, r := range must(listChecked(c.snap(), histories(c.snap()), new(knownNeeds))) {
		var refusal string
		if _, err := planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", To: r.Number}); err != nil {
			refusal = err.Error()
		}
		equal(t, "reason", refusal, r.CannotReturn)
		reason, _, _ := strings.Cut(r.CannotReturn, ",")
		got = append(got, reason)
	}
	equal(t, "reasons", []string{
		"release 1 runs shop_db with network_mode: host", "", "release 3 needs the secret key", "",
		"release 5 needs the config taken", "release 6 needs the network shared", "", "",
	}, got)
}

// withHistory returns a cluster whose stack has services without tasks, each with a port, a route and a secret.
func withHistory(t *testing.T, services, releases int) *cluster {
	c := newCluster(t)
	for release := range releases {
		d := deploy()
		for i := range services {
			name := fmt.Sprint("s", i)
			spec := guarded(name, "web:1", uint16(1000+i), "")
			spec.Replicas, spec.HTTP = 0, []api.HTTPRoute{{Host: name + ".test", Port: 80}}
			spec.Task.Files = []api.FileRef{{Class: api.ClassSecret, Name: name, Target: "/key"}}
			d.Services, d.Files = append(d.Services, spec), append(d.Files, api.FileSpec{Class: api.ClassSecret, Name: name, Data: []byte("key")})
		}
		d.Services[0].Task.Image = fmt.Sprint("web:", release)
		c.start(d)
	}
	return c
}

func TestAllocationsOfTheHistory(t *testing.T) {
	const services = 20
	snap, known := withHistory(t, services, api.MaxReleases).snap(), new(knownNeeds)
	check := func(what string, limit float64, list func()) { // the limit is for each service of each release
		if each := testing.AllocsPerRun(1, list) / services / api.MaxReleases; each > limit {
			t.Errorf("%s: %.0f allocations for each service of each release, want at most %.0f", what, each, limit)
		}
	}
	check("the first list", 25, func() { must(listChecked(snap, histories(snap), new(knownNeeds))) })
	check("a later list", 7, func() { must(listChecked(snap, histories(snap), known)) })
}

// A stack that is removed and deployed again repeats the IDs of its releases.
func TestHistoryForgetsReplacedReleases(t *testing.T) {
	c, known := newCluster(t), new(knownNeeds)
	firstReason := func() string { return must(listChecked(c.snap(), histories(c.snap()), known))[0].CannotReturn }
	remove := change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}
	c.do(withFile(deploy(service("web", "web:1")), api.ClassSecret, "key", "hunter22"))
	c.do(deploy(service("web", "web:2")))
	c.do(deploy(service("web", "web:3")))
	equal(t, "the secret is missed", true, strings.Contains(firstReason(), "needs the secret key"))
	c.do(remove)
	c.do(deploy(service("web", "web:4")))
	equal(t, "reason", "", firstReason())
	equal(t, "remembered releases", 1, len(known.byID))
}

// A plan that drops releases does not show them. `--format json` prints the same value.
func TestPlanShowsNoHistory(t *testing.T) {
	c := withHistory(t, 1, api.MaxReleases)
	plan := must(c.plan(deploy(service("web", "web:1")))).Describe()
	equal(t, "objects of a deploy", nil, plan.Objects)
	plan = must(c.plan(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})).Describe()
	equal(t, "objects of a removal", []api.PlannedObject{{Kind: "network", Name: "shop_default", Action: api.ActionRemoved}}, plan.Objects)
}

// A rollback decodes no release between its target and today, as long as the stack still has what the target has.
func TestAllocationsOfARollback(t *testing.T) {
	allocations := func(releases int) float64 {
		snap := withHistory(t, 20, releases).snap()
		return testing.AllocsPerRun(1, func() { must(planRollback(snap, &api.RollBackStackRequest{Stack: "shop", To: 1})) })
	}
	if few, many := allocations(2), allocations(api.MaxReleases); many > 1.2*few {
		t.Errorf("%.0f allocations with 2 releases, and %.0f with %d", few, many, api.MaxReleases)
	}
}
