package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/images"
)

// TestAppPostgres runs PostgreSQL with a streaming replica.
func TestAppPostgres(t *testing.T) {
	onlyWithApps(t)
	a := newApp(t, "postgres", images.PostgreSQL)
	psql := func(ctx context.Context, host, statement string) (string, error) {
		return a.exec(ctx, "client", "psql", "--no-align", "--tuples-only", "--host", host, "--command", statement)
	}
	rowsOf := func(host string) storeReader {
		return func(ctx context.Context) (string, error) { return psql(ctx, host, "SELECT n FROM counted") }
	}
	a.stage(t, "first deploy", a.firstDeploy)
	rows := startLedger(t, func(ctx context.Context, n int) error {
		_, err := psql(ctx, "db", fmt.Sprintf("INSERT INTO counted VALUES (%d)", n))
		return err
	})
	rows.noFailures(t)

	a.stage(t, "update", func(t *testing.T) {
		a.update(t, "db", "replica")
		rows.check(t, rowsOf("db"), rowsOf("replica"))
	})
	a.stage(t, "restart", func(t *testing.T) {
		if took := a.restart(t, "db"); took > time.Minute {
			t.Errorf("the restart took %v: the replication stream has used up the grace period", took)
		}
		rows.check(t, rowsOf("db"), rowsOf("replica"))
	})
	a.stage(t, "lost node", func(t *testing.T) {
		replicated := rows.advance(t)
		awaitStored(t, replicated, rowsOf("replica"))
		a.loseVolume(t, "db", "db", func(string) { awaitStored(t, replicated, rowsOf("replica")) })
		rows.check(t, rowsOf("db"), rowsOf("replica"))
	})
}

// TestAppEtcd runs a cluster of etcd with one service for each member. A member is healthy only with a quorum.
func TestAppEtcd(t *testing.T) {
	onlyWithApps(t)
	a := newApp(t, "etcd", images.Etcd)
	members := []string{"etcd1", "etcd2", "etcd3"}
	var copies []storeReader
	for _, member := range members {
		copies = append(copies, func(ctx context.Context) (string, error) {
			return a.exec(ctx, member, "etcdctl", "get", "--prefix", "--print-value-only", "--consistency=s", "counted/")
		})
	}
	a.stage(t, "first deploy", a.firstDeploy)
	keys := startLedger(t, func(ctx context.Context, n int) error {
		_, err := a.exec(ctx, "client", "etcdctl", "put", fmt.Sprint("counted/", n), strconv.Itoa(n))
		return err
	})

	a.stage(t, "update", func(t *testing.T) {
		a.update(t, members...) // all at once, so the members have to find each other again
		keys.check(t, copies...)
	})
	a.stage(t, "restart", func(t *testing.T) {
		for _, member := range members {
			a.restart(t, member)
		}
		keys.check(t, copies...)
	})
	a.stage(t, "restart of all", func(t *testing.T) {
		a.replaces(t, members, func() { a.do(t, nil, "restart", a.service("etcd1"), a.service("etcd2"), a.service("etcd3")) })
		a.peersWereLetThrough(t, members...)
		keys.check(t, copies...)
	})
	a.stage(t, "lost node", func(t *testing.T) {
		onNode := map[string][]string{}
		for _, member := range members {
			node := a.nodeOf(t, member)
			onNode[node] = append(onNode[node], member)
		}
		nodes := a.names("n1")
		i := slices.IndexFunc(nodes, func(node string) bool { return len(onNode[node]) == 1 })
		if i < 0 {
			t.Fatalf("the members are not spread: %v", onNode)
		}
		member := onNode[nodes[i]][0]
		a.loseVolume(t, member, member, func(string) { keys.advance(t) })
		keys.check(t, copies...)
	})
}

// peersWereLetThrough checks that the services' tasks were ready before the wait of clients at their virtual IPs would
// have ended by itself.
func (a *app) peersWereLetThrough(t *testing.T, services ...string) {
	t.Helper()
	for _, service := range services {
		task := a.mustServe(t, a.service(service))[0]
		took := task.ReadySince.Sub(task.CreatedAt).Round(100 * time.Millisecond)
		t.Logf("%s was ready after %v", task.Name(), took)
		if took >= api.DefaultClientWait-5*time.Second {
			t.Errorf("the peers of %s had to wait for it", task.Name())
		}
	}
}

// TestAppGalera restarts a member of a MariaDB group. The other member must call it before it can be ready.
func TestAppGalera(t *testing.T) {
	onlyWithApps(t)
	a := newApp(t, "galera", images.MariaDB)
	sql := func(ctx context.Context, member, statement string) (string, error) {
		return a.exec(ctx, member, "mariadb", "--silent", "--skip-column-names", "--execute", statement, "app")
	}
	a.stage(t, "first deploy", a.firstDeploy)
	_, err := sql(t.Context(), "galera1", "CREATE TABLE counted (n integer PRIMARY KEY)")
	mustDo(t, err)
	rows := startLedger(t, func(ctx context.Context, n int) error {
		_, err := sql(ctx, "galera1", fmt.Sprintf("INSERT INTO counted VALUES (%d)", n))
		return err
	})
	a.stage(t, "restart", func(t *testing.T) {
		a.restart(t, "galera2")
		a.peersWereLetThrough(t, "galera2")
		rows.check(t, func(ctx context.Context) (string, error) { return sql(ctx, "galera2", "SELECT n FROM counted") })
	})
}

// TestAppNginx runs nginx before a service that has only `expose`, and takes seconds to listen.
func TestAppNginx(t *testing.T) {
	onlyWithApps(t)
	const port = 8080
	a := newApp(t, "nginx", images.Nginx, images.Node)
	answers := func(t *testing.T, release string) {
		for _, addr := range a.addrs(a.names(), port) {
			if id, err := a.outside().whoami(addr); err != nil || id.Version != release {
				t.Errorf("release %q answers at %s, want %q: %v", id.Version, addr, release, err)
			}
		}
	}
	lossless := func(t *testing.T, change func()) {
		start, clients := time.Now(), a.startPaced(a.names(), port, "/", false, 2*pollEach)
		defer clients.end()
		change()
		clients.end()
		clients.noFailures(t, "through nginx", start)
		answers(t, "2")
	}
	a.stage(t, "first deploy", func(t *testing.T) {
		a.firstDeploy(t)
		answers(t, "1")
	})
	a.stage(t, "update", func(t *testing.T) { lossless(t, func() { a.update(t, "app") }) })
	a.stage(t, "restart", func(t *testing.T) {
		lossless(t, func() {
			a.replaces(t, []string{"app", "nginx"}, func() { a.do(t, nil, "stack", "restart", a.stack) })
		})
	})
	a.stage(t, "lost node", func(t *testing.T) {
		nodes := nodesOf(a.mustServe(t, a.service("app")))
		lost := nodes[len(nodes)-1] // not n1
		load, killed := a.startLoad(t, a.names(lost), port), time.Now()
		mustDo(t, a.Kill(t.Context(), lost))
		await(t, patience, "all replicas serve elsewhere", func() error { return serveOn(t, a.cluster, a.service("app"), a.names(lost)) })
		load.endHealed(t, killed)
		a.startAgain(t, lost)
		answers(t, "2")
	})
}

// TestAppRabbitMQ runs RabbitMQ with a publisher that waits for confirmations, and a worker whose connection
// has heartbeats.
func TestAppRabbitMQ(t *testing.T) {
	onlyWithApps(t)
	a := newApp(t, "rabbitmq", images.RabbitMQ)
	archived := func(ctx context.Context) (string, error) {
		return a.exec(ctx, "client", "python3", "/orders.py", "archive")
	}
	done := func(ctx context.Context) (string, error) {
		return a.exec(ctx, "worker", "sort", "--unique", "/tmp/done") // a message may be delivered again
	}
	a.stage(t, "first deploy", a.firstDeploy)
	orders := startLedger(t, func(ctx context.Context, n int) error {
		_, err := a.exec(ctx, "client", "python3", "/orders.py", "publish", strconv.Itoa(n))
		return err
	})

	a.stage(t, "update", func(t *testing.T) {
		a.update(t, "rabbitmq")
		orders.check(t, archived, done)
	})
	a.stage(t, "restart", func(t *testing.T) {
		if took := a.restart(t, "rabbitmq"); took > 2*time.Minute {
			t.Errorf("the restart took %v: the worker's connection has used up the grace period", took)
		}
		orders.check(t, archived, done)
	})
	a.stage(t, "lost node", func(t *testing.T) {
		a.loseVolume(t, "rabbitmq", "data", func(string) {})
		orders.check(t, archived, done)
	})
}
