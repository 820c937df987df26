package change_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/home"
)

const runsOnN1 = "shop_db.1 postgres:17 on n1"

// wantWaiting fails the test unless the only task waits for the database's path.
func (c *cluster) wantWaiting() {
	c.t.Helper()
	if live := c.live(); len(live) != 1 || !strings.Contains(live[0], "without the database in /srv/db, which is on n1") {
		c.t.Errorf("the task does not wait for its files: %q", live)
	}
}

var advisedUpdate = regexp.MustCompile("`orch service update (.*) shop_db`")

// followWayOut runs the update that a text advises, with a node's name.
func (c *cluster) followWayOut(text, node string) {
	c.t.Helper()
	match := advisedUpdate.FindStringSubmatch(text)
	if match == nil {
		c.t.Fatalf("no way out in: %s", text)
	}
	req := &api.UpdateRequest{Service: "shop_db"}
	words := strings.Fields(strings.ReplaceAll(match[1], "NODE", node))
	for i := 0; i < len(words); i += 2 {
		constraint, err := compose.ParseConstraint(words[i+1])
		if err != nil {
			c.t.Fatal(err)
		}
		if words[i] == "--constraint-rm" {
			req.RemoveConstraints = append(req.RemoveConstraints, constraint)
		} else {
			req.AddConstraints = append(req.AddConstraints, constraint)
		}
	}
	c.do(change.Update{UpdateRequest: req})
}

func label(node string, add map[string]string, remove ...string) change.Edit {
	return change.UpdateNode{UpdateNodeRequest: &api.UpdateNodeRequest{Node: node, AddLabels: add, RemoveLabels: remove}}
}

// A database in a node's path starts on no other node, whatever takes its task away.
func TestDatabaseInAPathWaitsForItsNode(t *testing.T) {
	inPath := postgres("db", "/srv/db")
	drain := availability("n1", api.AvailabilityDrain)
	for name, takeAway := range map[string]func(*cluster){
		"a drain":     func(c *cluster) { c.do(drain) },
		"a lost node": func(c *cluster) { c.lose("n1") },
		"a deploy meanwhile": func(c *cluster) {
			c.lose("n1")
			c.do(c.databases(postgres("db", "/srv/db", "environment: [A=b]")))
		},
		"a stop and a start": func(c *cluster) {
			c.do(scaleDB(0))
			c.do(drain)
			c.do(scaleDB(1))
		},
		"a removal and a deploy": func(c *cluster) {
			c.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
			c.do(drain)
			c.do(c.databases(inPath))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			c.do(c.databases(inPath))
			c.wantLive(runsOnN1)
			takeAway(c)
			c.wantWaiting()
			c.changeNode("n1", func(n *api.Node) { n.State, n.Availability = api.NodeReady, api.AvailabilityActive })
			c.settle()
			c.wantLive(runsOnN1)
		})
	}
}

func TestOtherTasksInAPathMove(t *testing.T) {
	for name, service := range map[string]string{
		"a shared path":     postgres("db", "/mnt/db"),
		"a singleton":       postgres("db", "/srv/db", "x-orch: {singleton: true}"),
		"many writers":      postgres("db", "/srv/db", "deploy: {labels: [orch.writers=many]}"),
		"only reading":      "db: {image: 'postgres:17', volumes: ['/srv/db:/uploads:ro']}",
		"logs":              "db: {image: 'postgres:17', volumes: ['/srv/db:/var/log/db']}",
		"settings":          "db: {image: 'postgres:17', volumes: ['/srv/db.conf:/etc/db.conf']}",
		"the system's path": "db: {image: 'postgres:17', volumes: ['/run/dbus:/run/dbus']}",
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			c.do(c.databases(service))
			c.do(availability("n1", api.AvailabilityDrain))
			c.wantLive("shop_db.1 postgres:17 on n2")
		})
	}
}

func TestWaysOutOfAPath(t *testing.T) {
	const onN3 = "shop_db.1 postgres:17 on n3"
	remove := func(fate api.VolumeFate) change.Edit { return change.RemoveNode{Node: "n1", Volumes: fate} }
	for name, leave := range map[string]func(*cluster){
		"as the drain advises": func(c *cluster) {
			c.followWayOut(strings.Join(c.do(availability("n1", api.AvailabilityDrain)).Warnings, "\n"), "n3")
		},
		"as the removal advises": func(c *cluster) {
			c.lose("n1")
			c.followWayOut(c.refusal(remove(api.VolumesKept)), "n3")
			c.do(remove(api.VolumesKept))
		},
		"after the removal": func(c *cluster) {
			c.lose("n1")
			advice := c.refusal(remove(api.VolumesKept))
			c.do(label("n2", nil, "db"))
			c.do(remove(api.VolumesAwaited))
			c.wantWaiting() // although only n3 satisfies the constraint now
			c.followWayOut(advice, "n3")
		},
		"by abandoning the files": func(c *cluster) {
			c.do(availability("n2", api.AvailabilityPause))
			c.do(change.Leave{Node: "n1", Volumes: api.VolumesAbandoned})
			c.do(remove(api.VolumesKept))
			c.do(availability("n2", api.AvailabilityActive))
		},
		"by moving the label": func(c *cluster) {
			c.do(label("n1", nil, "db"))
			if live := c.live(); strings.Contains(strings.Join(live, "\n"), " on n2") || strings.Contains(strings.Join(live, "\n"), "17 on n3") {
				c.t.Errorf("two other nodes have the label, and it has chosen one: %q", live)
			}
			c.do(label("n2", nil, "db"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			for _, node := range []string{"n1", "n2", "n3"} {
				c.do(label(node, map[string]string{"db": "yes"}))
			}
			c.do(c.databases(postgres("db", "/srv/db", "deploy: {placement: {constraints: [node.labels.db==yes]}}")))
			c.wantLive(runsOnN1)
			leave(c)
			c.wantLive(onN3)

			c.do(c.databases(postgres("db", "/srv/db"))) // without a constraint, the new node is the home
			c.do(availability("n3", api.AvailabilityDrain))
			if live := c.live(); len(live) != 1 || !strings.Contains(live[0], "which is on n3") {
				t.Errorf("after a drain of the new node: %q", live)
			}
		})
	}
}

func runDB(entrypoint, command string) change.Edit {
	run := api.Run{Entrypoint: strings.Fields(entrypoint), Command: strings.Fields(command)}
	return change.Run{RunTaskRequest: &api.RunTaskRequest{Service: "shop_db", Run: run}}
}

func TestRunStartsNoSecondServer(t *testing.T) {
	for _, source := range []string{"data", "/srv/db", "nfs"} {
		c := newCluster(t, 3, 1)
		c.do(c.databases(postgres("db", source)))
		for _, tt := range []struct {
			entrypoint, command string
			isRefused           bool
		}{
			{"", "", true},
			{"", "-c fsync=off", true},
			{"", "postgres --single", true},
			{"postgres", "", true},
			{"", "postgres --version", false},
			{"", "psql -h db", false},
			{"", "bash", false},
			{"bash", "", false},
			{"sh", "-c ls", false},
		} {
			refusal := c.refusal(runDB(tt.entrypoint, tt.command))
			if strings.Contains(refusal, "second database server") != tt.isRefused || !tt.isRefused && refusal != "" {
				t.Errorf("%s: %+v: %s", source, tt, refusal)
			}
		}
	}
}

// A run may repair a stopped database. The service's next task waits for its end.
func TestServerWaitsForARun(t *testing.T) {
	for _, source := range []string{"data", "nfs"} {
		c := newCluster(t, 3, 1)
		c.do(c.databases(postgres("db", source)))
		c.do(scaleDB(0))
		c.forbidSharing(true)
		c.startAtOnce(runDB("", "postgres --single"))
		if refusal := c.refusal(runDB("", "")); !strings.Contains(refusal, "second database server") {
			t.Errorf("%s: a second run: %s", source, refusal)
		}
		c.startAtOnce(scaleDB(1))
		if live := strings.Join(c.live(), "\n"); !strings.Contains(live, "shop_db.1 waits") || !strings.Contains(live, "the end of the task shop_db_run") {
			t.Errorf("%s: %s", source, live)
		}
	}
}

// A repair must find the files of its service.
func TestRunGoesToThePath(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.do(availability("n1", api.AvailabilityPause), availability("n2", api.AvailabilityPause))
	c.do(c.databases(postgres("db", "/srv/db")))
	c.do(availability("n1", api.AvailabilityActive), availability("n2", api.AvailabilityActive))
	c.do(scaleDB(0))
	c.startAtOnce(runDB("", "postgres --single"))
	if live := c.live(); len(live) != 1 || !strings.HasSuffix(live[0], " on n3") {
		t.Errorf("the files are on n3: %q", live)
	}
}

// A service that gets a new name stays with its path. Its old name then has no claim to an older node.
func TestRenamedDatabaseKeepsItsNode(t *testing.T) {
	c := newCluster(t, 3, 1)
	deploy := func(service string) {
		d := c.databases(service)
		d.Prune = true
		c.do(d)
	}
	deploy(postgres("db", "/srv/db", "deploy: {placement: {constraints: [node.hostname==n3]}}"))
	deploy(postgres("pg", "/srv/db"))
	c.wantLive("shop_pg.1 postgres:17 on n3")
	deploy(postgres("pg", "/srv/db", "deploy: {placement: {constraints: [node.hostname==n2]}}"))
	deploy(postgres("db", "/srv/db"))
	c.wantLive("shop_db.1 postgres:17 on n2")
}

// --abandon-volumes gives up both, so the refusal must name both.
func TestRemovalNamesVolumesAndPaths(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.databases(postgres("db", "/srv/db"), "web: {image: web, volumes: ['data:/srv']}"))
	c.lose("n1")
	if refusal := c.refusal(change.RemoveNode{Node: "n1"}); !strings.Contains(refusal, "shop_data") || !strings.Contains(refusal, "/srv/db") {
		t.Errorf("the refusal: %s", refusal)
	}
}

// Only a deploy gives a service and its sidecars the same constraints.
func TestWayOutWithSidecars(t *testing.T) {
	for _, services := range []func(placement string) []string{
		func(placement string) []string {
			return []string{"vpn: {image: vpn}", postgres("db", "/srv/db", "network_mode: 'service:vpn'", placement)}
		},
		func(placement string) []string {
			return []string{"stats: {image: stats, network_mode: 'service:db'}", postgres("db", "/srv/db", placement)}
		},
	} {
		c := newCluster(t, 3, 1)
		c.do(c.databases(services("deploy: {placement: {constraints: [node.hostname==n1]}}")...))
		c.lose("n1")
		if advice := c.refusal(change.RemoveNode{Node: "n1"}); advisedUpdate.MatchString(advice) {
			c.followWayOut(advice, "n3")
		} else if strings.Contains(advice, "node.hostname==NODE") {
			c.do(c.databases(services("deploy: {placement: {constraints: [node.hostname==n3]}}")...))
		}
		if live := c.live(); len(live) != 2 || !strings.HasSuffix(live[0], " on n3") || !strings.HasSuffix(live[1], " on n3") {
			t.Errorf("after the way out: %q", live)
		}
	}
}

// A reinstalled machine, or any worker that joins, can have the name of a database's node without having its files.
func TestDatabaseInAPathWaitsBesideANamesake(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.databases(postgres("db", "/srv/db", "deploy: {placement: {constraints: [node.hostname==n1]}}")))
	namesake := *c.snap().Nodes["n1"]
	namesake.ID, namesake.Meta = "namesake", api.Meta{}
	c.lose("n1")
	c.do(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited})
	c.commit(api.Change{Node: &namesake})
	c.settle()
	c.wantWaiting()

	c.startAtOnce(runDB("", "psql"))
	for _, task := range c.snap().Tasks {
		if task.NodeID == namesake.ID {
			t.Errorf("%s has gone to the other machine", task.Name())
		}
	}
	c.followWayOut(home.Of(c.snap(), c.snap().ServiceByName("shop_db"), 1)[0].WayOut(), "n2")
	if live := c.live(); !slices.Contains(live, "shop_db.1 postgres:17 on namesake") {
		t.Errorf("after the way out: %q", live)
	}
}
