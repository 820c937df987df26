package faults

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
)

const (
	nobody    = 65534
	mariaRoot = "/var/cache/orch-tests/roots/mariadb/root"
)

// app is a client that keeps writing numbered rows, and records the acknowledged numbers.
type app struct {
	name string
	// prepare makes the first data. server returns a command that has its socket in the directory sockets.
	prepare func(dir string) error
	server  func(dir, sockets string) []string
	open    func(dir, sockets string) (table, error)

	next, starts  atomic.Int64
	asked, audits atomic.Int64 // the numbers of the last audit that the test has asked for, and that has ended

	mu          sync.Mutex
	acked, lost []int64
}

type table interface {
	insert(ctx context.Context, id int64) error
	// intact returns the rows that have the right content.
	intact(ctx context.Context) (map[int64]bool, error)
	Close() error
}

func payload(id int64) string { return strings.Repeat(fmt.Sprint(id, ","), 1+int(id*7919%400)) }

func (a *app) counts() (acked int, lost []int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.acked), slices.Clone(a.lost)
}

// run is the task. It ends with ctx, or with its server.
func (a *app) run(ctx context.Context, m *machine) {
	dir, sockets := filepath.Join(m.engine.content(volumeName), a.name), filepath.Join(m.dir, "sockets")
	m.w.logf("%s starts on %s", a.name, m.id)
	a.starts.Add(1)
	defer m.w.logf("%s has ended on %s", a.name, m.id)
	ctx, end := context.WithCancel(ctx)
	var server sync.WaitGroup
	defer server.Wait()
	defer end()
	if a.server != nil {
		args := a.server(dir, sockets)
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Stderr = "/", m.w.appLog
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC, Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		server.Go(func() { cmd.Run(); end() })
	}
	t, err := a.open(dir, sockets)
	if err != nil {
		return
	}
	defer t.Close()
	audited := int64(-1) // each start begins with an audit
	wait.Poll(ctx, 10*time.Millisecond, func() bool {
		if asked := a.asked.Load(); asked == audited {
			if err = a.write(ctx, t); err != nil {
				m.w.failedWrites.Add(1)
			}
		} else if err = a.audit(ctx, t); err == nil {
			audited = asked
			a.audits.Store(asked)
		}
		if err != nil {
			wait.Sleep(ctx, 50*time.Millisecond)
		}
		return false
	})
}

func (a *app) write(ctx context.Context, t table) error {
	id := a.next.Add(1)
	if err := t.insert(ctx, id); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.acked = append(a.acked, id)
	return nil
}

// audit looks for each acknowledged row. A previous primary may lack some, so the result counts only if a write follows.
func (a *app) audit(ctx context.Context, t table) error {
	a.mu.Lock()
	acked := slices.Clone(a.acked)
	a.mu.Unlock()
	intact, err := t.intact(ctx)
	if err == nil {
		err = a.write(ctx, t)
	}
	if lost := slices.DeleteFunc(acked, func(id int64) bool { return intact[id] }); err == nil && len(lost) > 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.lost = lost
	}
	return err
}

const schema = "CREATE TABLE posts (id bigint PRIMARY KEY, body text)"

type sqlTable struct{ *sql.DB }

func (t sqlTable) insert(ctx context.Context, id int64) error {
	_, err := t.ExecContext(ctx, fmt.Sprintf("INSERT INTO posts VALUES (%d, '%s')", id, payload(id)))
	return err
}

func (t sqlTable) intact(ctx context.Context) (map[int64]bool, error) {
	rows, err := t.QueryContext(ctx, "SELECT id, body FROM posts")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	intact := map[int64]bool{}
	for rows.Next() {
		var id int64
		var body string
		if err := rows.Scan(&id, &body); err != nil {
			return nil, err
		}
		intact[id] = body == payload(id)
	}
	return intact, rows.Err()
}

// databases returns PostgreSQL and MariaDB, which flush each commit.
func databases(t *testing.T) []*app {
	postgres, err := images.PostgresProgram("postgres")
	need.Installed(t, "PostgreSQL, which `make deps` installs", err == nil)
	need.FromApt(t, "MariaDB", images.MariaDB.Unpacked())
	maria := func(dir string, more ...string) []string {
		return append([]string{mariaRoot + "/usr/sbin/mariadbd", "--no-defaults", "--basedir=" + mariaRoot + "/usr", "--datadir=" + dir, "--skip-grant-tables",
			"--skip-networking", "--innodb-log-file-size=4M", "--innodb-buffer-pool-size=16M", "--innodb-data-file-path=ibdata1:3M:autoextend",
			"--innodb-use-native-aio=0", "--innodb-stats-persistent=0", "--innodb-flush-log-at-trx-commit=1"}, more...)
	}
	return []*app{{
		name: "postgres",
		prepare: func(dir string) error {
			return errors.Join(
				runAsNobody("", filepath.Join(filepath.Dir(postgres), "initdb"), "--no-sync", "--no-locale", "--auth=trust", "--username=postgres", "--wal-segsize=1", dir),
				runAsNobody(schema+"\nALTER DATABASE template0 IS_TEMPLATE false\nDROP DATABASE template0\nALTER DATABASE template1 IS_TEMPLATE false\nDROP DATABASE template1\n",
					postgres, "--single", "-F", "-D", dir, "-c", "exit_on_error=on", "postgres"))
		},
		server: func(dir, sockets string) []string { // a crash can leave the lock files empty, and PostgreSQL then refuses to start
			return []string{"sh", "-c", `rm -f "$0/postmaster.pid" "$1"/.s.PGSQL.*; shift; exec "$@"`, dir, sockets, postgres, "-D", dir, "-k", sockets, "-h", "",
				"--fsync=on", "--jit=off", "--shared-buffers=8MB", "--min-wal-size=2MB", "--max-wal-size=4MB", "--dynamic-shared-memory-type=sysv",
				"--recovery-init-sync-method=syncfs", "--log-min-error-statement=panic"}
		},
		open: func(_, sockets string) (table, error) {
			db, err := sql.Open("postgres", "user=postgres sslmode=disable host="+sockets)
			return sqlTable{db}, err
		},
	}, {
		name: "mariadb",
		prepare: func(dir string) error {
			return runAsNobody("CREATE DATABASE blog;\nUSE blog;\n"+schema+" ENGINE=InnoDB;\n", maria(dir, "--bootstrap", "--tmpdir="+dir)...)
		},
		server: func(dir, sockets string) []string {
			return maria(dir, "--socket="+sockets+"/maria", "--tmpdir="+sockets)
		},
		open: func(_, sockets string) (table, error) {
			config := mysql.NewConfig()
			config.User, config.Net, config.Addr, config.DBName, config.Logger = "root", "unix", sockets+"/maria", "blog", &mysql.NopLogger{}
			connector, err := mysql.NewConnector(config)
			return sqlTable{sql.OpenDB(connector)}, err
		},
	}}
}

// uploads returns a writer of files that never flushes.
func uploads() []*app {
	return []*app{{name: "uploads", open: func(dir, _ string) (table, error) {
		root, err := os.OpenRoot(dir) // it keeps the mount, as a container does
		return fileTable{root}, err
	}}}
}

type fileTable struct{ *os.Root }

func fileContent(id int64) []byte { return bytes.Repeat([]byte(payload(id)), 4) }

// insert writes every other file under a temporary name first.
func (t fileTable) insert(_ context.Context, id int64) error {
	name := fmt.Sprint(id)
	if id%2 == 0 {
		return t.WriteFile(name, fileContent(id), 0o644)
	}
	if err := t.WriteFile(name+".part", fileContent(id), 0o644); err != nil {
		return err
	}
	return t.Rename(name+".part", name)
}

func (t fileTable) intact(context.Context) (map[int64]bool, error) {
	entries, err := fs.ReadDir(t.FS(), ".")
	intact := map[int64]bool{}
	for _, e := range entries {
		if id, notNumber := strconv.ParseInt(e.Name(), 10, 64); notNumber == nil && err == nil {
			var content []byte
			content, err = t.ReadFile(e.Name())
			intact[id] = bytes.Equal(content, fileContent(id))
		}
	}
	return intact, err
}

func run(input string, args ...string) error { return runAs(nil, input, args) }

func runAsNobody(input string, args ...string) error {
	return runAs(&syscall.Credential{Uid: nobody, Gid: nobody}, input, args)
}

func runAs(user *syscall.Credential, input string, args []string) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stdin, cmd.SysProcAttr = "/", strings.NewReader(input), &syscall.SysProcAttr{Credential: user}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w\n%s", args[0], err, out)
	}
	return nil
}
