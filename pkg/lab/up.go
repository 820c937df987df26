package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// ErrExists means that the lab is up already.
var ErrExists = errors.New("up already")

// record is the file that describes a lab.
type record struct {
	Options Options `json:"options"`
	// Complete is false until the cluster has been healthy once.
	Complete bool `json:"complete"`
}

func recordPath(name string) string { return filepath.Join(stateRoot, name, "lab.json") }

// makeDir creates a directory below one of roots. The last other lab may remove that root at the same moment.
func makeDir(dir string) error {
	err := os.MkdirAll(dir, 0o700)
	if errors.Is(err, os.ErrNotExist) {
		return os.MkdirAll(dir, 0o700)
	}
	return err
}

func (r record) write() error {
	path := recordPath(r.Options.Name)
	data, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = makeDir(filepath.Dir(path))
	}
	if err == nil {
		err = atomicfile.Write(path, append(data, '\n'), atomicfile.Options{})
	}
	if err != nil {
		return fmt.Errorf("write lab record: %w", err)
	}
	return nil
}

// Open returns an existing lab. It returns ErrNotFound if there is none, or if the lab was only partly
// created.
func Open(name string) (*Lab, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(recordPath(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s", ErrNotFound, name)
	}
	if err != nil {
		return nil, fmt.Errorf("read record of lab %s: %w", name, err)
	}
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("record of lab %s is damaged (%w): remove the lab with %s", name, err, downCommand(name))
	}
	options, err := r.Options.complete(r.Options.Binary)
	if err != nil || options.Name != name {
		return nil, fmt.Errorf("record of lab %s is damaged: remove the lab with %s", name, downCommand(name))
	}
	if !r.Complete {
		return nil, fmt.Errorf("%w: %s was only partly created: remove it with %s", ErrNotFound, name, downCommand(name))
	}
	return newLab(options), nil
}

func downCommand(name string) string {
	if name == defaultName {
		return "`orch lab down`"
	}
	return "`orch lab down --name " + shell.Word(name) + "`"
}

// Up creates a lab and returns when all its nodes are ready. It first removes the remains of an
// incomplete lab of the same name, but returns ErrExists if the lab is up. After an error, or when
// ctx ends, it removes everything that it has created.
func Up(ctx context.Context, options Options) (*Lab, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find orch program: %w", err)
	}
	if options, err = options.complete(self); err != nil {
		return nil, err
	}
	unlock, err := lock(ctx, options.Name)
	if err != nil {
		return nil, err
	}
	defer unlock()

	if earlier, err := Open(options.Name); err == nil && earlier.intact() {
		return nil, fmt.Errorf("lab %s is %w: remove it first with %s", options.Name, ErrExists, downCommand(options.Name))
	}
	if err := remove(ctx, options.Name); err != nil {
		return nil, fmt.Errorf("remove an earlier lab %s: %w", options.Name, err)
	}
	l := newLab(options)
	if err := l.up(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("bring up lab %s: %w", options.Name, err), remove(context.WithoutCancel(ctx), options.Name))
	}
	return l, nil
}

func (l *Lab) up(ctx context.Context) error {
	if err := mountBPF(); err != nil {
		return err
	}
	if err := pingEngine(ctx); err != nil {
		return err
	}
	state := record{Options: l.options}
	if err := state.write(); err != nil {
		return err
	}
	if err := l.makeFabric(); err != nil {
		return err
	}
	if err := l.startCluster(ctx); err != nil {
		return err
	}
	state.Complete = true
	return state.write()
}

// intact reports whether the lab's namespaces exist. A reboot leaves only its files.
func (l *Lab) intact() bool {
	return !slices.ContainsFunc(l.members(), func(member string) bool { return !isNamespace(l.namespacePath(member)) })
}

// members returns the names of all the lab's namespaces.
func (l *Lab) members() []string {
	members := []string{switchName, ClientName}
	for _, n := range l.nodes {
		members = append(members, n.Name)
	}
	return members
}

// stepPatience is how long a lab may take for one step, such as a node's start or join. The nodes share the machine's CPUs while
// they load their programs, so the time for all steps has no limit.
const stepPatience = 5 * time.Minute

// startCluster starts all daemons, and joins the nodes to a new cluster.
func (l *Lab) startCluster(ctx context.Context) error {
	var joined atomic.Bool
	stuck := fmt.Errorf("no node has joined for %v", stepPatience)
	ctx, cancel := wait.While(ctx, stepPatience, stuck, func(context.Context) bool { return joined.Swap(false) })
	defer cancel()
	err := l.formCluster(ctx, func() { joined.Store(true) })
	if err != nil && errors.Is(context.Cause(ctx), stuck) {
		return fmt.Errorf("%w: %w", stuck, err)
	}
	return err
}

// formCluster does the work of startCluster. It calls progress for each node that has become a member.
func (l *Lab) formCluster(ctx context.Context, progress func()) error {
	daemons, startCtx := errgroup.WithContext(ctx)
	for _, n := range l.nodes {
		daemons.Go(func() error { return l.startDaemon(startCtx, n) })
	}
	if err := daemons.Wait(); err != nil {
		return err
	}
	first := l.nodes[0]
	// The lab's own addresses look like Google Cloud's, where init would choose another pool.
	if _, err := l.Orch(ctx, first.Name, "init", "--advertise-addr", first.Addr.String(), "--pool", api.DefaultPool); err != nil {
		return fmt.Errorf("init %s: %w%s", first.Name, err, first.logTail())
	}
	progress()
	// Nobody outside can check a lab's host names. Former versions of orch do not have this setting.
	if _, err := l.Orch(ctx, first.Name, "cluster", "update", "--http-authority", "cluster"); err != nil && !strings.Contains(err.Error(), "unknown flag") {
		return fmt.Errorf("choose the CA for host names: %w", err)
	}
	if timeout := l.options.ElectionTimeout; timeout > 0 {
		if _, err := l.Orch(ctx, first.Name, "cluster", "update", "--election-timeout", timeout.String()); err != nil {
			return fmt.Errorf("set the election timeout: %w", err)
		}
	}
	managerToken, managerErr := l.joinToken(ctx, "manager")
	workerToken, workerErr := l.joinToken(ctx, "worker")
	if err := errors.Join(managerErr, workerErr); err != nil {
		return err
	}
	joins, joinCtx := errgroup.WithContext(ctx)
	joins.SetLimit(2 * runtime.NumCPU())
	for _, n := range l.nodes[1:] {
		joins.Go(func() error {
			token := workerToken
			if n.Manager {
				token = managerToken
			}
			if _, err := l.Orch(joinCtx, n.Name, "join", token); err != nil {
				return fmt.Errorf("join %s: %w%s", n.Name, err, n.logTail())
			}
			progress()
			return nil
		})
	}
	if err := joins.Wait(); err != nil {
		return err
	}
	return l.awaitReady(ctx)
}

func (l *Lab) joinToken(ctx context.Context, role string) (string, error) {
	out, err := l.Orch(ctx, l.nodes[0].Name, "join-token", role, "-q")
	if err != nil {
		return "", fmt.Errorf("get join token: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// awaitReady waits until all nodes are ready.
func (l *Lab) awaitReady(ctx context.Context) error {
	for {
		ready, err := l.countReady(ctx)
		if err == nil && ready == len(l.nodes) {
			return nil
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			if err == nil {
				err = fmt.Errorf("%d of %d nodes are ready", ready, len(l.nodes))
			}
			return fmt.Errorf("wait for the cluster: %w%s", err, l.nodes[0].logTail())
		}
	}
}

// countReady returns how many nodes are ready according to the first one.
func (l *Lab) countReady(ctx context.Context) (ready int, err error) {
	out, err := l.Orch(ctx, l.nodes[0].Name, "node", "ls", "--format", "json")
	if err != nil {
		return 0, err
	}
	var nodes []struct {
		State string `json:"state"`
	}
	if err := json.Unmarshal(out, &nodes); err != nil {
		return 0, fmt.Errorf("read node list: %w", err)
	}
	for _, n := range nodes {
		if n.State == "ready" {
			ready++
		}
	}
	return ready, nil
}

// lock prevents two commands from changing a lab at the same time. The lock is an abstract socket, which
// ends with its process and leaves no file.
func lock(ctx context.Context, name string) (unlock func(), err error) {
	for {
		held, err := net.ListenUnix("unix", &net.UnixAddr{Name: "@orch-lab/" + name, Net: "unix"})
		if err == nil {
			return func() { held.Close() }, nil
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return nil, fmt.Errorf("wait for another command that changes lab %s: %w", name, ctx.Err())
		}
	}
}
