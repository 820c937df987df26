package images

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/images/public"
	"github.com/orch-dev/orch/tests/need"
)

func TestStandInFor(t *testing.T) {
	for image, want := range map[string]App{
		"postgres": PostgreSQL18, "postgres:alpine": PostgreSQL18, "postgres:18.1": PostgreSQL18, "postgres:17-alpine": PostgreSQL,
		"docker.io/library/postgres:9.6": PostgreSQL, "mysql:5.7": MySQL, "mongo": MongoDB, "mongo-express": "", "nginx": "",
	} {
		if got, _ := StandInFor(image); got != want {
			t.Errorf("the stand-in for %s is %q, want %q", image, got, want)
		}
	}
}

const (
	postgresWrite = `psql -h 127.0.0.1 -U postgres -c "CREATE TABLE notes AS SELECT 'kept'"`
	postgresRead  = `psql -h 127.0.0.1 -U postgres -Atc 'TABLE notes'`
	mysqlClient   = `mysql -h 127.0.0.1 -psecret -NBe `
	mongoClient   = `mongosh --quiet -u ada -p secret --authenticationDatabase admin --eval `
)

// uses has a line for the shell that writes the word kept, and one that prints it.
var uses = map[App]struct {
	args        []string // of the container
	write, read string
}{
	PostgreSQL:   {nil, postgresWrite, postgresRead},
	PostgreSQL18: {[]string{"postgres", "-c", "jit=off"}, postgresWrite, postgresRead},
	MariaDB:      {nil, mysqlClient + `"CREATE DATABASE kept"`, mysqlClient + `"SHOW DATABASES LIKE 'kept'"`},
	MySQL:        {[]string{"--max-connections=20"}, mysqlClient + `"CREATE DATABASE kept"`, mysqlClient + `"SHOW DATABASES LIKE 'kept'"`},
	MongoDB:      {nil, mongoClient + `'db.notes.insertOne({text: "kept"}, {writeConcern: {j: true}})'`, mongoClient + `'db.notes.findOne().text'`},
	Redis:        {[]string{"--appendonly", "yes", "--appendfsync", "always"}, "redis-cli -e set note kept", "redis-cli get note"},
	// The next start must not unpack the program again.
	WordPress: {nil, "curl -fs localhost/wp-includes/images/blank.gif && echo kept >readme.html", "curl -fs localhost/readme.html"},
}

// The first of an image's volumes has all its data.
func TestStandInsKeepTheirData(t *testing.T) {
	for _, image := range public.All {
		t.Run(image.Name, func(t *testing.T) {
			app, _ := StandInFor(image.Name)
			e, use := newTestEngine(t, app), uses[app]
			e.start(image.Volumes[0], use.args...)
			e.await(use.write)
			mounts := strings.Fields(e.must("inspect", "-f", "{{range .Mounts}}{{.Destination}} {{end}}", e.name))
			if !slices.Equal(slices.Sorted(slices.Values(mounts)), slices.Sorted(slices.Values(image.Volumes))) {
				t.Errorf("the volumes are %v, want %v", mounts, image.Volumes)
			}
			if e.await("ls -A "+image.DataDir) == "" {
				t.Errorf("%s is empty", image.DataDir)
			}
			for _, other := range image.Volumes[1:] {
				if files := e.await("ls -A " + other); files != "" {
					t.Errorf("%s has %s", other, files)
				}
			}
			e.start(image.Volumes[0], use.args...)
			if got := e.await(use.read); got != "kept" {
				t.Errorf("the next container has %q", got)
			}
		})
	}
}

func TestStandInsWithTheOtherPathOfPostgres(t *testing.T) {
	t.Run("17 starts empty", func(t *testing.T) {
		e := newTestEngine(t, PostgreSQL)
		for range 2 { // the table is new each time
			e.start(public.Postgres18.Volumes[0])
			e.await(postgresWrite)
		}
	})
	t.Run("18 exits", func(t *testing.T) {
		e := newTestEngine(t, PostgreSQL18)
		e.start(public.Postgres17.Volumes[0])
		e.must("wait", e.name)
		if log := e.must("logs", e.name); !strings.Contains(log, "would stay unused") {
			t.Errorf("the log is %q", log)
		}
	})
}

// testEngine has one image, one container and one named volume, all with the same name.
type testEngine struct {
	t            *testing.T
	docker, name string
	ctx          context.Context
}

func newTestEngine(t *testing.T, app App) *testEngine {
	if os.Getenv("ORCH_APPS") == "" {
		t.Skip("run `make test-apps`")
	}
	need.Root(t)
	if app == MongoDB {
		need.FromConda(t, string(app), app.Unpacked())
	}
	need.FromApt(t, string(app), app.Unpacked())
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	e := &testEngine{t: t, docker: need.Program(t, "docker"), name: "orch-test-" + strings.ToLower(rand.Text()), ctx: ctx}
	engine, err := client.New(client.FromEnv)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	t.Cleanup(func() {
		for _, kind := range [][]string{{"container", "rm", "-v"}, {"volume", "rm"}, {"image", "rm"}} {
			_ = exec.Command(e.docker, append(kind, "-f", e.name)...).Run() // a failed test may lack it
		}
	})
	if err := app.Import(ctx, engine, e.name); err != nil {
		t.Fatal(err)
	}
	return e
}

func (e *testEngine) run(args ...string) (string, error) {
	out, err := exec.CommandContext(e.ctx, e.docker, args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (e *testEngine) must(args ...string) string {
	e.t.Helper()
	out, err := e.run(args...)
	if err != nil {
		e.t.Fatalf("docker %v: %v\n%s", args, err, out)
	}
	return out
}

// start replaces the container and its anonymous volumes. The named volume is mounted at target.
func (e *testEngine) start(target string, args ...string) {
	e.t.Helper()
	_, _ = e.run("rm", "-fv", e.name) // there is none at first
	e.must(append([]string{
		"run", "-d", "--name", e.name, "--network", "none", "-v", e.name + ":" + target,
		"-e", "POSTGRES_PASSWORD=secret", "-e", "MYSQL_ROOT_PASSWORD=secret",
		"-e", "MONGO_INITDB_ROOT_USERNAME=ada", "-e", "MONGO_INITDB_ROOT_PASSWORD=secret", e.name,
	}, args...)...)
}

// await repeats a line for the container's shell until it succeeds, and returns its output.
func (e *testEngine) await(line string) (out string) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.ctx, 2*time.Minute)
	defer cancel()
	succeeds := func() bool {
		var err error
		out, err = e.run("exec", e.name, "sh", "-c", line)
		return err == nil
	}
	if !wait.Poll(ctx, 500*time.Millisecond, succeeds) {
		e.t.Fatalf("%s: %s\n%s", line, out, e.must("logs", "--tail", "20", e.name))
	}
	return out
}
