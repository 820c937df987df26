package work

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
)

// presetImage imports the image of a database, and returns its name.
func presetImage(t *testing.T, app images.App) string {
	t.Helper()
	return importAs(t, app, "orch-test/preset-"+strings.ToLower(rand.Text()))
}

// importAs is presetImage with a given name.
func importAs(t *testing.T, app images.App, name string) string {
	t.Helper()
	need.Root(t)
	need.FromApt(t, string(app), app.Unpacked())
	engine, err := client.New(client.FromEnv)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		engine.ImageRemove(context.Background(), name, client.ImageRemoveOptions{Force: true})
		engine.Close()
	})
	if err := app.Import(t.Context(), engine, name); err != nil {
		t.Fatal(err)
	}
	return name
}

// presetService describes a database's service.
type presetService struct {
	kind    api.DumpKind
	image   string
	command []string
	env     []string
	files   map[string]string // by path
	data    string            // the directory of the data
	client  []string          // reads statements from its standard input
}

// presetServer is a task of a presetService.
type presetServer struct {
	presetService
	engine *docker.Engine
	task   *api.Task
}

// start starts a task without data, and does not wait for its server. The data is in memory, which is faster.
func (s presetService) start(t *testing.T) *presetServer {
	t.Helper()
	id := strings.ToLower(rand.Text())
	engine, err := docker.New(docker.Config{ClusterID: "preset-test-" + id, Node: "n1", RunDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	task := &api.Task{ID: api.TaskID(id), ServiceName: "db", Slot: 1, Spec: api.TaskSpec{
		Image: s.image, Command: s.command, Env: s.env, Mounts: []api.Mount{{Type: api.MountTmpfs, Target: s.data}},
	}}
	t.Cleanup(func() {
		if t.Failed() {
			engine.Logs(context.Background(), task.ID, api.LogOptions{Tail: 15}, t.Output(), t.Output())
		}
		if err := errors.Join(engine.Purge(context.Background()), engine.Close()); err != nil {
			t.Error(err)
		}
	})
	var contents [][]byte
	for path, text := range s.files {
		task.Spec.Files, contents = append(task.Spec.Files, api.FileRef{Target: path, Mode: 0o444}), append(contents, []byte(text))
	}
	_, err = engine.CreateSandbox(t.Context(), task, api.SandboxNet{})
	if err := errors.Join(err, engine.PlaceFiles(t.Context(), task, contents), engine.StartTask(t.Context(), task)); err != nil {
		t.Fatal(err)
	}
	return &presetServer{s, engine, task}
}

// run runs a command. If it fails, the error is its standard error.
func (s *presetServer) run(t *testing.T, command api.Exec, in string, out io.Writer) error {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var problems bytes.Buffer
	code, err := s.engine.Exec(ctx, s.task.ID, &command, api.Streams{In: strings.NewReader(in), Out: out, Err: &problems})
	if err == nil && code != 0 {
		err = errors.New(problems.String())
	}
	return err
}

// ask returns the output of the service's client.
func (s *presetServer) ask(t *testing.T, statements string) string {
	t.Helper()
	var out strings.Builder
	if err := s.run(t, api.Exec{Command: s.client, Console: api.Console{Stdin: true}}, statements, &out); err != nil {
		t.Errorf("%s: %v", statements, err)
	}
	return out.String()
}

// interruptedDump calls a function once, when a part of the large table has been written.
type interruptedDump struct {
	text      strings.Builder
	meanwhile func()
}

func (d *interruptedDump) Write(p []byte) (int, error) {
	if f := d.meanwhile; f != nil && d.text.Len() > 500_000 {
		d.meanwhile = nil
		f()
	}
	return d.text.Write(p)
}

// dump dumps the database, and runs the statements in the middle of the dump.
func (s *presetServer) dump(t *testing.T, meanwhile string, env ...string) (string, error) {
	t.Helper()
	command, _ := dumpCommands(api.Dump{Kind: s.kind})
	command.Env = env
	var out interruptedDump
	if meanwhile != "" {
		out.meanwhile = func() { s.ask(t, meanwhile) }
	}
	err := s.run(t, command, "", &out)
	if err == nil && out.meanwhile != nil {
		t.Fatalf("the dump has only %d bytes", out.text.Len())
	}
	return out.text.String(), err
}

func (s *presetServer) mustDump(t *testing.T, meanwhile string) string {
	t.Helper()
	text, err := s.dump(t, meanwhile)
	if err != nil {
		t.Fatalf("dump: %v", err)
	}
	return text
}

func (s *presetServer) load(t *testing.T, dump string) error {
	_, command := dumpCommands(api.Dump{Kind: s.kind})
	return s.run(t, command, dump, io.Discard)
}

// restore loads a dump in a task that is still starting.
func (s presetService) restore(t *testing.T, dump string) *presetServer {
	t.Helper()
	server, began := s.start(t), time.Now()
	if err := server.load(t, dump); err != nil {
		t.Fatalf("load: %v", err)
	}
	t.Logf("started a server and loaded %d kB in %v", len(dump)>>10, time.Since(began))
	return server
}
