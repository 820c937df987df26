package change_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

func withMounts(name, mounts string, keys ...string) string {
	return name + ": {" + strings.Join(append(keys, "image: "+name, "volumes: ["+mounts+"]"), ", ") + "}"
}

func subpathOfData(subpath, target string) string {
	return "{type: volume, source: data, target: " + target + ", volume: {subpath: " + subpath + "}}"
}

const onN2 = "deploy: {placement: {constraints: [node.hostname==n2]}}"

// imports describes the imports of a state.
func imports(snap *api.Snapshot) (lines []string) {
	for _, v := range volume.Imports(snap) {
		for _, s := range v.Sources {
			lines = append(lines, fmt.Sprintf("%v on %s to %s/%s", s, v.Hostname, v.Volume, s.Subpath))
		}
	}
	return lines
}

// begin commits a deploy that has no lapse. No node copies its files yet.
func (c *cluster) begin(deploy change.Deploy) *api.Plan {
	c.t.Helper()
	c.copiesNothing = true
	plan := c.do(deploy)
	if len(plan.Lapses) > 0 {
		c.t.Errorf("the deploy has lapses: %q", plan.Lapses)
	}
	return plan
}

func (c *cluster) endCopies() {
	c.copiesNothing = false
	c.settle()
}

func (c *cluster) forget(name string) {
	c.t.Helper()
	forgotten, _, err := volume.PlanForget(c.snap(), name)
	if err != nil {
		c.t.Fatal(err)
	}
	c.commit(forgotten...)
	c.settle()
}

func (c *cluster) wantRunning(count int, node api.NodeID) {
	c.t.Helper()
	if len(c.running) != count || slices.ContainsFunc(api.Sorted(c.running), func(t *api.Task) bool { return t.NodeID != node }) {
		c.t.Errorf("want %d tasks on %s: %q", count, node, c.live())
	}
}

func writes(t *api.Task) bool { return !t.Spec.Mounts[0].ReadOnly }

func TestDeployCopiesFilesIntoANewVolume(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after []string
		tasks         int
		want          []string
	}{
		"a database": {[]string{pg("/srv/db", onN2)}, []string{pg("data")}, 1, []string{"/srv/db on n2 to shop_data/"}},
		"two directories": {
			[]string{withMounts("web", "/srv/a:/a, /srv/b:/b", onN2)}, []string{withMounts("web", "data:/a, other:/b")}, 1,
			[]string{"/srv/a on n2 to shop_data/", "/srv/b on n2 to shop_other/"},
		},
		"two directories in one volume": {
			[]string{withMounts("web", "/srv/a:/a, /srv/b:/b", onN2)}, []string{withMounts("web", subpathOfData("a", "/a")+", "+subpathOfData("b", "/b"))}, 1,
			[]string{"/srv/a on n2 to shop_data/a", "/srv/b on n2 to shop_data/b"},
		},
		"a nested directory, and a reader": {
			[]string{withMounts("web", "/srv/a:/a", onN2), withMounts("thumbs", "/srv/a/img:/img", onN2), withMounts("proxy", "'/srv/a:/www:ro'", onN2)},
			[]string{withMounts("web", "data:/a"), withMounts("thumbs", subpathOfData("img", "/img")), withMounts("proxy", "'data:/www:ro'")}, 3,
			[]string{"/srv/a on n2 to shop_data/"},
		},
		"replicas": {
			[]string{withMounts("web", "/srv/a:/a", "deploy: {replicas: 3, placement: {constraints: [node.hostname==n2]}}")},
			[]string{withMounts("web", "data:/a", "deploy: {replicas: 3}")}, 3, []string{"/srv/a on n2 to shop_data/"},
		},
		"an anonymous volume": {
			[]string{withMounts("web", "/data", onN2)}, []string{withMounts("web", "data:/data")}, 1,
			[]string{"the anonymous volume at /data on n2 to shop_data/"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(5) {
				c := newCluster(t, 3, seed)
				c.do(c.file(shop(strings.Join(tt.before, ", "))))
				c.started = func(task *api.Task) {
					if len(volume.Imports(c.snap())) > 0 {
						t.Errorf("%s starts before the copy has ended", task.Name())
					}
				}
				deploy, err := c.plan(c.file(shop(strings.Join(tt.after, ", "))))
				if err != nil || len(deploy.Lapses()) > 0 {
					t.Fatalf("%v, %v", err, deploy)
				}
				plan := deploy.Describe()
				if text := strings.Join(plan.Warnings, "\n"); !strings.Contains(text, "volume shop_data gets a copy of ") || strings.Contains(text, "without it") {
					t.Errorf("the plan says: %s", text)
				}
				if len(api.AdditionsStoredBy(deploy.Changes)) == 0 {
					t.Error("nodes of the last release would not refuse the deploy")
				}
				c.commit(deploy.Changes...)
				if diff := cmp.Diff(tt.want, imports(c.snap())); diff != "" {
					t.Fatalf("(-want +got):\n%s", diff)
				}
				for c.step() {
					if len(volume.ObeyImports(c.snap())) > 0 && slices.ContainsFunc(api.Sorted(c.running), writes) {
						t.Fatalf("the copy may begin while tasks write: %q", c.live())
					}
				}
				c.wantRunning(tt.tasks, "n2")
				if again := c.begin(c.file(shop(strings.Join(tt.after, ", ")))); len(imports(c.snap())) > 0 {
					t.Errorf("the next deploy copies again: %q", again.Warnings)
				}
			}
		})
	}
}

func TestDeployCopiesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after string
		contents      database.Contents
		want          []api.LapseID
	}{
		"the volume has files": {pg("/srv/db"), pg("data"), database.Contents{{Volume: "shop_data"}: true}, nil},
		"a file server":        {pg("/srv/db", onN2), pg("nfs", onN2), nil, []api.LapseID{"empty:shop_db"}},
		"a read-only path":     {withMounts("web", "'/srv/a:/a:ro'"), withMounts("web", "'data:/a:ro'"), nil, nil},
		"several nodes": {
			db("postgres:17", "/srv/db:"+pgData, "deploy: {replicas: 2}"), pg("data", "deploy: {replicas: 2}"), nil,
			[]api.LapseID{"split:shop_data", "empty:shop_db"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			c.do(c.file(shop(tt.before)))
			deploy := c.file(shop(tt.after))
			deploy.Contents = tt.contents
			plan, err := c.plan(deploy)
			if err != nil {
				t.Fatal(err)
			}
			var lapses []api.LapseID
			for _, l := range plan.Lapses() {
				lapses = append(lapses, l.ID())
			}
			slices.Sort(lapses)
			slices.Sort(tt.want)
			if got := imports(plan.After()); len(got) > 0 || !slices.Equal(lapses, tt.want) {
				t.Errorf("it copies %q, with the lapses %q", got, lapses)
			}
		})
	}
}

// A copy makes up for a new place, but not for another directory in that place.
func TestCopyHidesNoOtherLapse(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file(shop(pg("/srv/db"))))
	c.wantAccept(c.file(shop(pg("data", "environment: [PGDATA="+pgData+"/new]"))), "empty:shop_db")

	c = newCluster(t, 2, 1)
	reader := withMounts("proxy", "'/srv/a:/www:ro'", onN2)
	c.do(c.file(shop(withMounts("web", "/srv/a:/a", onN2) + ", " + reader)))
	c.wantAccept(c.file(shop(withMounts("web", "data:/a")+", "+reader)), "split:shop_data")
}

// awaitCopy returns a cluster whose database waits for the copy of /srv/db on n1.
func awaitCopy(t *testing.T, isLost bool) *cluster {
	c := newCluster(t, 2, 1)
	c.do(c.file(shop(pg("/srv/db"))))
	if isLost {
		c.lose("n1")
	}
	c.begin(c.file(shop(pg("data"))))
	return c
}

var rollBackDB = change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_db", Action: api.SteerRollback}}

func (c *cluster) whyDB() string {
	why := &api.Why{}
	why.ID = string(c.snap().ServiceByName("shop_db").ID)
	features.Explain(c.snap(), c.now, why)
	return strings.Join(why.Reasons, "\n")
}

func TestCopyWaitsForItsNode(t *testing.T) {
	waiting := func() *cluster {
		c := awaitCopy(t, true)
		c.endCopies()
		if live := strings.Join(c.live(), "\n"); !strings.Contains(live, "shop_data, which is on n1") || !strings.Contains(c.whyDB(), "`orch volume forget shop_data`") {
			t.Errorf("the tasks are %s, and why says: %s", live, c.whyDB())
		}
		return c
	}
	c := waiting()
	c.changeNode("n1", func(n *api.Node) { n.State = api.NodeReady })
	c.settle()
	c.wantLive(runsOnN1)
	if task := api.Sorted(c.running)[0]; !task.Spec.Mounts[0].NamedVolume() {
		t.Errorf("it runs on %v", task.Spec.Mounts)
	}

	c = waiting()
	c.forget("shop_data")
	c.wantLive("shop_db.1 postgres:17 on n2")
}

func TestFailedCopyStartsNoTask(t *testing.T) {
	c := awaitCopy(t, false)
	v := volume.ImportOf(c.snap(), "shop_data")
	v.Failure = "no room"
	failed, _ := api.VolumeImports.Put(c.snap(), v.Volume, v)
	c.commit(failed...)
	c.endCopies()
	for _, text := range []string{strings.Join(c.live(), "\n"), c.whyDB()} {
		if len(c.running) > 0 || !strings.Contains(text, "has failed: no room") || !strings.Contains(text, "`orch stack rollback shop`") {
			t.Errorf("%d tasks run: %s", len(c.running), text)
		}
	}
	move, _ := volume.TransferRecords.Put(c.snap(), "t", &api.Transfer{ID: "t", Phase: api.TransferCopying, Volumes: []api.TransferVolume{{Name: "shop_data"}}})
	if err := volume.Check(c.snap(), move, volume.NoConsent); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("a move of the empty volume: %v", err)
	}

	if back := c.do(rollBackDB); len(back.Lapses) > 0 {
		t.Errorf("the way out has lapses: %q", back.Lapses)
	}
	c.wantLive(runsOnN1)
	if left := volume.Read(c.snap()).Get("shop_data").Copies; len(left) > 0 || len(imports(c.snap())) > 0 {
		t.Errorf("the copy has left %v", left)
	}
}

func TestReturnToOldFilesIsALapse(t *testing.T) {
	copied := func() *cluster {
		c := awaitCopy(t, false)
		c.endCopies()
		c.wantLive(runsOnN1)
		return c
	}
	copied().wantAccept(rollBackDB, "stale:shop_db")
	c := copied()
	c.wantAccept(c.file(shop(pg("/srv/db"))), "stale:shop_db")

	c = copied()
	c.do(c.file(shop(pg("/srv/db"))))
	c.wantAccept(c.file(shop(pg("data"))), "stale:shop_db")

	c = copied()
	atomic := c.file(shop(pg("/srv/db")))
	atomic.RollbackTo, atomic.ReturnsFrom = 1, 2
	if refusal := c.refusal(atomic); !strings.Contains(refusal, "gets old files") {
		t.Errorf("the return from an atomic release: %q", refusal)
	}
}

func TestFailedUpdateDoesNotReturnToOldFiles(t *testing.T) {
	const rollsBack = "deploy: {update_config: {failure_action: rollback}, restart_policy: {max_attempts: 1}}"
	c := newCluster(t, 2, 1)
	c.do(c.file(shop(pg("/srv/db", rollsBack))))
	c.broken = "postgres:17.2"
	c.do(c.file(shop(db(c.broken, "data:"+pgData, rollsBack))))
	if u := c.snap().ServiceByName("shop_db").Update; !u.Paused() || !strings.Contains(u.Message, "shop_data may have newer files than /srv/db on n1") {
		t.Errorf("the update is %+v", u)
	}
}

// An update on hold repeats old tasks. After the copy, their writes would be lost.
func TestNoOldTaskReturnsAfterTheCopy(t *testing.T) {
	file := func(db, web string) string {
		return shop(pg(db, onN2) + ", " + withMounts("web", web+":/up", onN2, "depends_on: [db]"))
	}
	for seed := range uint64(10) {
		c := newCluster(t, 2, seed)
		c.do(c.file(file("/srv/db", "/srv/up")))
		c.started = func(task *api.Task) {
			if !task.Spec.Mounts[0].NamedVolume() {
				t.Errorf("%s starts on its old files", task.Name())
			}
		}
		c.do(c.file(file("data", "other")))
		c.wantRunning(2, "n2")
	}
}

func TestSlowCopyFailsNoUpdate(t *testing.T) {
	c := awaitCopy(t, false)
	c.now = c.now.Add(3 * time.Hour)
	c.settle()
	c.endCopies()
	if u := c.snap().ServiceByName("shop_db").Update; u.State != api.UpdateCompleted {
		t.Errorf("the update is %+v", u)
	}
}
