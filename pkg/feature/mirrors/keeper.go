package mirrors

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/mirror"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/tree"
	"github.com/orch-dev/orch/pkg/volume"
	"github.com/orch-dev/orch/pkg/wait"
)

// Config is what a Keeper needs from its node.
type Config struct {
	Node   api.NodeID
	Host   *mirror.Host
	Engine Engine
	// View returns the state as the node knows it; nil before the first contact with a manager.
	View        func() *api.Snapshot
	ViewChanged func() <-chan struct{}
	Propose     func(context.Context, *volume.Proposal) (*volume.Verdict, error)
	Dial        func(context.Context, *api.Node) (rpc.MirrorConn, error)
	// CompareEvery is the interval of the comparison of copies; 0: a week.
	CompareEvery time.Duration
	Log          *slog.Logger
}

// Engine has the volumes and containers of a node.
type Engine interface {
	VolumePath(ctx context.Context, name string) (string, error)
	CreateVolume(ctx context.Context, name, stack string, labels map[string]string) (string, error)
	RemoveVolume(ctx context.Context, name string) error
	VolumeUsers(ctx context.Context, names []string) ([]api.VolumeUser, error)
	EndTask(ctx context.Context, id api.TaskID) error
}

// Machine is a Keeper's access to copies and directories. tests/model replaces it.
type Machine struct {
	Names                       func() []string
	Volume                      func(name string) Copy
	CopyContent                 func(ctx context.Context, from, to string) error
	Usage                       func(ctx context.Context, dir string) (int64, error)
	Free                        func(dir string) (int64, error)
	Empty                       func(dir string) (bool, error)
	Lstat                       func(path string) (os.FileInfo, error)
	Rename                      func(from, to string) error
	Remove, RemoveAll, SyncName func(path string) error
}

// Copy has the methods of mirror.Volume.
type Copy interface {
	Note() (api.MirrorCopy, error)
	SetNote(api.MirrorCopy) error
	Size() int64
	Reserve(size int64) error
	Format(ctx context.Context, size int64) error
	Open(ctx context.Context, use func(dir string) error) error
	Retire(suffix string) (*mirror.Volume, error)
	Remove() error
	Start(context.Context, mirror.Config) error
	Status() (mirror.Status, error)
	GoAlone(epoch uint64) error
	Link(epoch uint64, purpose mirror.Purpose, socket *os.File, key []byte) error
	Stop() error
	Fault() string
	Clear(context.Context) error
	Idle() bool
	Compare(context.Context, io.ReadWriter) (bool, error)
	ServeSums(io.ReadWriter) error
}

// Keeper makes a node's copies follow their records. It keeps nothing that a later daemon would need.
type Keeper struct {
	Config
	Machine  Machine
	mu       sync.Mutex
	copies   map[string]*kept
	starting map[string]int // tasks that are being started, by volume
}

// NewKeeper returns a Keeper.
func NewKeeper(cfg Config) *Keeper {
	return &Keeper{Config: cfg, copies: map[string]*kept{}, starting: map[string]int{}, Machine: Machine{
		Names: cfg.Host.Names, Volume: func(name string) Copy { return cfg.Host.Volume(name) }, CopyContent: copyContent, Usage: tree.Usage, Free: tree.Free,
		Empty: tree.Empty, Lstat: os.Lstat, Rename: os.Rename, Remove: os.Remove, RemoveAll: os.RemoveAll, SyncName: tree.SyncName,
	}}
}

// kept is the node's part of one mirror. Each step holds mu.
type kept struct {
	*Keeper
	Copy
	Name    string
	mu      wait.Mutex     // held across calls of other nodes
	verdict volume.Verdict // the last one, which may be newer than the view
	primary primaryState
}

const (
	// look separates two steps of a primary. The other nodes take a step when the view changes.
	look           = 100 * time.Millisecond
	proposeTimeout = 2 * time.Second
)

// Run works until ctx ends. The mirrors' processes outlive it.
func (k *Keeper) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	names := k.Machine.Names()
	wait.Until(ctx, k.ViewChanged, func() bool {
		view := k.View()
		if view == nil || view.Cluster == nil {
			return false
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, name := range append(names, api.SortedKeys(api.Mirrors.Encoded(view))...) {
			if c := (&kept{Keeper: k, Copy: k.Machine.Volume(name), Name: name}); k.copies[name] == nil {
				k.copies[name] = c
				loops.Go(func() { c.run(ctx, &loops) })
			}
		}
		names = nil
		return false
	})
	return nil
}

var (
	retries = wait.Backoff{First: look, Last: 10 * time.Second, Factor: 2}
	// No change of the view shortens these pauses: each attempt to mount causes one.
	mountPauses = wait.Backoff{First: look, Last: time.Minute, Factor: 2}
)

// run takes steps until neither a record nor a copy is left.
func (c *kept) run(ctx context.Context, loops *sync.WaitGroup) {
	if strings.Contains(c.Name, mirror.RetiredMark) {
		c.unfoldRetired(ctx, c.Name)
		return
	}
	for failures, said := 0, ""; ctx.Err() == nil; {
		changed := c.ViewChanged()
		c.mu.Lock()
		m, err := c.step(ctx, loops)
		c.mu.Unlock()
		var again <-chan time.Time
		switch {
		case api.CodeOf(err) == api.CodeUnavailable: // writes may wait for the next leader
			again = time.After(look)
		case err != nil:
			if failures++; err.Error() != said && ctx.Err() == nil {
				said = err.Error()
				c.Log.Warn("mirror step", "volume", c.Name, "err", err)
			}
			if again = time.After(retries.After(failures)); m != nil && m.Primary.Node == c.Node && !c.Idle() {
				again = time.After(look) // the link may break meanwhile
			}
		case m == nil && c.forget():
			return
		case m != nil && m.Primary.Node == c.Node:
			failures, said, again = 0, "", time.After(look)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// forget ends the keeping of a volume, unless the view has a record again.
func (c *kept) forget() bool {
	c.Keeper.mu.Lock()
	defer c.Keeper.mu.Unlock()
	if api.Mirrors.Encoded(c.View())[c.Name] == nil {
		delete(c.copies, c.Name)
	}
	return c.copies[c.Name] == nil
}

// record returns the newest record that the node knows, or nil.
func (c *kept) record() (m *api.Mirror, inDoubt bool, err error) {
	view := c.View()
	if view.Version().Compare(c.verdict.Version) < 0 {
		m = c.verdict.Mirror
		return m, m != nil && m.Cluster != c.verdict.Version.Epoch, nil
	}
	m, err = api.Mirrors.Get(view, c.Name)
	return m, m != nil && volume.InDoubt(view, m), err
}

// step does what the record needs next, and returns that record.
func (c *kept) step(ctx context.Context, loops *sync.WaitGroup) (*api.Mirror, error) {
	m, inDoubt, err := c.record()
	if err != nil {
		return m, err
	}
	note, err := c.Note()
	if err != nil && (m == nil || m.Order != api.MirrorDrop) {
		return m, c.fail(ctx, m, err)
	}
	// After a recovery, a node may come back with data that is newer than the chosen copy.
	if note.ID != "" && (m == nil || m.ID != note.ID || !inDoubt && note.Cluster != m.Cluster && note.Epoch > m.Base) {
		if err := c.retire(ctx, note, m == nil, loops); err != nil {
			return m, err
		}
		note = api.MirrorCopy{}
	}
	switch {
	case m == nil || m.ID == "":
		return m, nil
	case inDoubt:
		if seen, has := m.Seen[c.Node]; !has || seen != note {
			_, err = c.propose(ctx, m, volume.Proposal{Kind: volume.ShowCopy, Copy: note})
		}
		return m, err
	case m.Primary.Node == c.Node && m.Order != api.MirrorDrop:
		return m, c.lead(ctx, m, note, loops)
	}
	return m, c.follow(ctx, m, note)
}

// propose returns the record after a proposal.
func (c *kept) propose(ctx context.Context, m *api.Mirror, p volume.Proposal) (*api.Mirror, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	p.Volume, p.Node, p.ID, p.Epoch = c.Name, c.Node, m.ID, m.Epoch
	verdict, err := c.Propose(ctx, &p)
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "propose %s: %v", p.Kind, err)
	}
	if c.verdict = *verdict; verdict.Refusal != "" {
		return nil, fmt.Errorf("%s is refused: %s", p.Kind, verdict.Refusal)
	}
	return verdict.Mirror, nil
}

// fail tells the leader why the primary cannot mount the volume, and returns that error.
func (c *kept) fail(ctx context.Context, m *api.Mirror, why error) error {
	if why == nil || m == nil || m.Primary.Node != c.Node || ctx.Err() != nil || errors.Is(why, api.ErrRuntimeUnavailable) {
		return why
	}
	c.primary.failures++
	if c.primary.notBefore = time.Now().Add(mountPauses.After(c.primary.failures)); m.Faults[c.Node].Why == why.Error() {
		return why
	}
	_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Fail, Why: why.Error()})
	return errors.Join(why, err)
}

// unmount ends the volume's process at once, and the tasks that have the volume.
func (c *kept) unmount(ctx context.Context, note api.MirrorCopy) error {
	if c.Idle() && !c.primary.hadUsers {
		return nil
	}
	c.primary.stopComparing()
	c.primary.hadUsers = c.primary.hadUsers || note.Primary && note.Epoch > 0
	if err := c.Clear(ctx); err != nil || !c.primary.hadUsers {
		return err
	}
	users, err := c.Engine.VolumeUsers(ctx, []string{c.Name})
	for _, u := range users {
		if u.Task != "" {
			err = errors.Join(err, c.Engine.EndTask(ctx, u.Task))
		}
	}
	c.primary.hadUsers = err != nil
	return err
}

// Start calls start when all of a task's mirrors are mounted on this node. Until then it waits.
func (k *Keeper) Start(ctx context.Context, t *api.Task, start func(context.Context, *api.Task) error) error {
	count := func(n int) {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, m := range t.Spec.Mounts {
			if k.starting[m.Source] += n; k.starting[m.Source] == 0 {
				delete(k.starting, m.Source)
			}
		}
	}
	// The task counts before it looks at the view. So a step that has seen an order either sees the task, or keeps it out.
	mounted := func() bool {
		count(1)
		for _, m := range t.Spec.Mounts {
			if m.NamedVolume() && !k.serves(m.Source) {
				count(-1)
				return false
			}
		}
		return true
	}
	if !wait.Poll(ctx, look/4, mounted) {
		return ctx.Err()
	}
	defer count(-1)
	return start(ctx, t)
}

// serves reports whether a task may have a volume.
func (k *Keeper) serves(name string) bool {
	m, err := api.Mirrors.Get(k.View(), name)
	if m == nil {
		return err == nil && k.Machine.Volume(name).Size() == 0 && !k.comesBack(name)
	}
	if m.Primary.Node != k.Node || m.Order != "" || m.Mounted != m.MirrorSpec {
		return false
	}
	v := k.Machine.Volume(name)
	if note, _ := v.Note(); note.ID != m.ID || !note.Primary {
		return false
	}
	status, err := v.Status()
	return err == nil && status.State != mirror.Starting && !status.Stopping && status.Epoch >= m.Since
}

// unused reports whether no container has the volume, or is about to get it.
func (c *kept) unused(ctx context.Context) (bool, error) {
	c.Keeper.mu.Lock()
	starting := c.starting[c.Name]
	c.Keeper.mu.Unlock()
	users, err := c.Engine.VolumeUsers(ctx, []string{c.Name})
	for _, u := range users {
		if u.Task == "" {
			return false, fmt.Errorf("container %s uses the volume, and is no task: stop it", u.Container)
		}
	}
	return starting == 0 && len(users) == 0 && err == nil, err
}

// Release ends all processes of a node that has left its cluster. The copies stay.
func (k *Keeper) Release(ctx context.Context) (err error) {
	for _, name := range k.Machine.Names() {
		c := &kept{Keeper: k, Copy: k.Machine.Volume(name), Name: name}
		if note, _ := c.Note(); note.Primary && c.Stop() == nil {
			wait.Poll(ctx, look, func() bool { status, err := c.Status(); return err != nil || status.State == mirror.Broken })
		}
		err = errors.Join(err, c.Clear(ctx), c.removeShell(ctx))
	}
	return err
}
