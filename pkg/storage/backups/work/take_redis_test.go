package work

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/stores"
)

// redisService describes a Redis on the volume "data".
type redisService struct {
	command []string
	env     []string
	files   map[string]string // by path
	options string            // of redis-cli
}

// redisNode is a worker with the real engine.
type redisNode struct {
	*testing.T
	engine *docker.Engine
	worker *Worker
	store  api.StoreAccess
	image  string
	view   *api.Snapshot
}

func newRedisNode(t *testing.T, image string, store api.StoreAccess) *redisNode {
	id := "redis-test-" + strings.ToLower(rand.Text())
	engine, err := docker.New(docker.Config{ClusterID: id, Node: "n1", RunDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	n := &redisNode{T: t, engine: engine, store: store, image: image, view: &api.Snapshot{Tasks: map[api.TaskID]*api.Task{}}}
	n.worker = New(Config{
		Hostname: "n1", Engine: engine, View: func() *api.Snapshot { return n.view },
		RunDir: t.TempDir(), CacheDir: t.TempDir(), Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	t.Cleanup(func() {
		errs := []error{engine.Purge(context.Background())}
		for _, task := range n.view.Tasks {
			errs = append(errs, engine.RemoveVolume(context.Background(), task.Spec.Mounts[0].Source))
		}
		if err := errors.Join(append(errs, engine.Close())...); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *redisNode) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func newVolumeName() string { return "redis-test-" + strings.ToLower(rand.Text()) }

// start starts a task of the service on a volume.
func (n *redisNode) start(s redisService, volume string) *api.Task {
	n.Helper()
	task := &api.Task{ID: api.TaskID(strings.ToLower(rand.Text())), ServiceName: "db", Slot: 1, Spec: api.TaskSpec{
		Image: n.image, Command: s.command, Env: s.env, Mounts: []api.Mount{{Type: api.MountVolume, Source: volume, Target: "/data"}},
	}}
	n.view.Tasks[task.ID] = task
	var contents [][]byte
	for path, text := range s.files {
		task.Spec.Files = append(task.Spec.Files, api.FileRef{Target: path, Mode: 0o444})
		contents = append(contents, []byte(text))
	}
	_, err := n.engine.CreateSandbox(n.Context(), task, api.SandboxNet{})
	n.must(err)
	n.must(n.engine.PlaceFiles(n.Context(), task, contents))
	n.must(n.engine.StartTask(n.Context(), task))
	return task
}

// await repeats a command of redis-cli until it has the reply.
func (n *redisNode) await(task *api.Task, command, reply string) {
	n.Helper()
	ctx, cancel := context.WithTimeout(n.Context(), time.Minute)
	defer cancel()
	var out, messages strings.Builder
	hasReplied := wait.Poll(ctx, 100*time.Millisecond, func() bool {
		out.Reset()
		messages.Reset()
		exec := &api.Exec{Command: []string{"sh", "-c", "redis-cli " + command}}
		_, err := n.engine.Exec(ctx, task.ID, exec, api.Streams{Out: &out, Err: &messages})
		return err == nil && strings.TrimSpace(out.String()) == reply
	})
	if !hasReplied {
		n.Fatalf("%s: got %q and %q, want %q", command, &out, &messages, reply)
	}
}

func (n *redisNode) backUp(volume string) (made []api.VolumeBackup, _ error) {
	req := &api.TakeRequest{Cluster: "c", Set: "s", Volumes: []api.TakeVolume{{Name: volume, Store: n.store}}}
	err := n.worker.takeBackup(n.Context(), req, func(p *api.BackupProgress) error {
		made = p.Backups
		return nil
	})
	return made, err
}

func TestBackupOfRedis(t *testing.T) {
	image := importAs(t, images.Redis, "orch-test-"+strings.ToLower(rand.Text())+"/redis:7")
	stores.Restic(t)
	store := stores.Directory(t)
	secret := map[string]string{"/run/secrets/redis": "it's; secret\n"}
	for name, s := range map[string]redisService{
		"the defaults": {},
		"a password and a port": {
			command: []string{"--requirepass", "it's $secret", "--port", "7000"}, options: `-p 7000 -a "it's \$secret"`,
		},
		"a shell": {
			command: []string{"sh", "-c", `cd /data && exec redis-server --requirepass "$(cat /run/secrets/redis)" --port ${PORT} >/dev/null`},
			env:     []string{"PORT=7001"}, files: secret, options: `-p 7001 -a "it's; secret"`,
		},
		"a script with a variable": {
			command: []string{"sh", "/start"}, env: []string{"REDIS_PASSWORD_FILE=/run/secrets/redis"}, options: `-p 7002 -a secret`,
			files: map[string]string{"/run/secrets/redis": "secret", "/start": `redis-server --port 7002 --requirepass "$(cat $REDIS_PASSWORD_FILE)"`},
		},
		"a file of settings": {
			command: []string{"redis-server", "/etc/redis.conf"}, options: `-s /tmp/redis.sock -a "top secret"`,
			files: map[string]string{"/etc/redis.conf": "port 0\nunixsocket /tmp/redis.sock\ninclude /etc/login.conf\n", "/etc/login.conf": `requirepass "top secret"`},
		},
		"appendonly needs no login": {
			command: []string{"redis-server", "/etc/redis.conf"}, options: "--user app --pass secret",
			files: map[string]string{"/etc/redis.conf": "appendonly yes\nuser default off\nuser app on >secret ~* +@all\n"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newRedisNode(t, image, store)
			volume := newVolumeName()
			task := n.start(s, volume)
			n.await(task, s.options+" set price 20", "OK")
			written := time.Now()
			made, err := n.backUp(volume)
			n.must(err)
			if made[0].At.Before(written) {
				t.Errorf("the backup is of %v, and the write of %v", made[0].At, written)
			}
			scratch := api.ScratchPrefix + volume
			t.Cleanup(func() {
				n.must(errors.Join(n.engine.Purge(context.Background()), n.engine.RemoveVolume(context.Background(), scratch)))
			})
			n.must(n.worker.stageBackup(t.Context(), &api.StageRequest{Scratch: scratch, Store: store, Backup: made[0]}, func(*api.Progress) error { return nil }))
			n.await(n.start(s, scratch), s.options+" get price", "20")
		})
	}

	t.Run("a save that fails", func(t *testing.T) {
		n := newRedisNode(t, image, store)
		volume := newVolumeName()
		task := n.start(redisService{}, volume)
		n.await(task, "set price 20", "OK")
		dir, err := n.engine.VolumePath(t.Context(), volume)
		n.must(err)
		n.must(os.Mkdir(filepath.Join(dir, "dump.rdb"), 0o755))
		n.isRefused(volume, "BGSAVE has failed")
	})
	t.Run("an unknown password", func(t *testing.T) {
		n := newRedisNode(t, image, store)
		volume := newVolumeName()
		task := n.start(redisService{}, volume)
		n.await(task, "config set requirepass changed", "OK")
		n.isRefused(volume, "set REDISCLI_AUTH")
	})
	t.Run("no server", func(t *testing.T) {
		n := newRedisNode(t, image, store)
		volume := newVolumeName()
		tool := n.start(redisService{command: []string{"sleep", "600"}}, volume)
		_, err := n.backUp(volume)
		n.must(err)
		n.must(n.engine.EndTask(t.Context(), tool.ID))
		_, err = n.backUp(volume)
		n.must(err)
	})
}

func (n *redisNode) isRefused(volume, cause string) {
	n.Helper()
	made, err := n.backUp(volume)
	if err == nil || len(made) > 0 || !strings.Contains(err.Error(), cause) {
		n.Errorf("got %v and the backups %v, want an error with %q", err, made, cause)
	}
}
