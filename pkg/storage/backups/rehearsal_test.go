package backups

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
)

// The server has neither Raft nor nodes, so any attempt to do the work would panic.
func TestRehearsalWritesToNoStore(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.commit(api.Rehearsals.Put(c.snap(), api.RehearsalName, &api.Rehearsal{}))
	s := &server{activity: &activity{}, Manager: &feature.Manager{Replica: &leader.Replica{Store: c.store}, Now: time.Now}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	s.tendStores(ctx)
	if err := s.startDue(ctx, c.snap(), nil, nil); err != nil || ctx.Err() != nil {
		t.Errorf("the leader's loops: %v, %v", err, ctx.Err())
	}
	_, err := s.take(ctx, "", newCatalog(c.snap()).copies["shop_data"], "", nil)
	wantRefusal(t, err, "is a rehearsal of a restore, and writes to no store")
	_, err = s.createStore(ctx, &api.CreateStoreRequest{Name: "new", StoreLocation: api.StoreLocation{Repository: t.TempDir()}})
	wantRefusal(t, err, "is a rehearsal of a restore, and writes to no store")
	if diff := cmp.Diff([]api.Problem{rehearsalNote}, problems(c.snap(), c.now.Add(30*day))); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
}

func TestIsolatedRehearsalRunsNoTaskWithAWayOut(t *testing.T) {
	const file = "services: {web: {image: web}, agent: {image: agent, network_mode: host}}"
	c := newCluster(t, file)
	c.commit(api.Rehearsals.Put(c.snap(), api.RehearsalName, &api.Rehearsal{}))
	c.commit(api.Isolations.Put(c.snap(), api.RehearsalName, &struct{}{}))
	c.loseContainers("n1")
	if running := c.running(); len(running) != 1 || !strings.HasPrefix(running[0], "shop_web") {
		t.Errorf("these tasks run: %v", running)
	}
	if why := problems(c.snap(), c.now)[0].Why; !strings.Contains(why, "shop_agent does not run") {
		t.Errorf("the problem is: %s", why)
	}
	wantRefusal(t, c.deploy("services: {web: {image: web, privileged: true}}"), "could call the outside with privileged")
	c.must(c.deploy(strings.Replace(file, ", network_mode: host", "", 1)))
	c.now = c.now.Add(time.Hour)
	if c.settle(); len(c.running()) != 2 {
		t.Errorf("after the advice, these tasks run: %v", c.running())
	}
}

// The real cluster's tasks use the same files.
func TestIsolatedRehearsalWritesToNoFileServer(t *testing.T) {
	c := newCluster(t, `{services: {web: {image: web, volumes: ["media:/m:ro"]}, worker: {image: worker, volumes: ["media:/m"]}},
  volumes: {media: {driver_opts: {type: nfs, o: addr=192.0.2.9, device: ":/media"}}}}`)
	c.commit(api.Rehearsals.Put(c.snap(), api.RehearsalName, &api.Rehearsal{}))
	c.commit(api.Isolations.Put(c.snap(), api.RehearsalName, &struct{}{}))
	c.loseContainers("n1")
	c.loseContainers("n2")
	if running := c.running(); len(running) != 1 || !strings.HasPrefix(running[0], "shop_web") {
		t.Errorf("these tasks run: %v", running)
	}
	if why := problems(c.snap(), c.now)[0].Why; !strings.Contains(why, "shop_worker does not run") {
		t.Errorf("the problem is: %s", why)
	}
}

// Such a loader would get no task, and the restore would wait for half an hour.
func TestIsolatedRehearsalRefusesALoaderWithAWayOut(t *testing.T) {
	c := newCluster(t, loaderFile(`image: "postgres:16", privileged: true`))
	c.backUp("shop_data")
	c.commit(api.Rehearsals.Put(c.snap(), api.RehearsalName, &api.Rehearsal{}))
	c.commit(api.Isolations.Put(c.snap(), api.RehearsalName, &struct{}{}))
	st := staging{node: "n1", volume: "shop_data", slot: 1, scratch: scratchName(c.newID(), 0), backup: &c.listed()[0]}
	_, _, err := newCatalog(c.snap()).loader(st)
	wantRefusal(t, err, "could call the outside with privileged")
	c.must(c.deploy(loaderStack))
	c.loaderOnN1()
}
