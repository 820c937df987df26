package mirrors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// Config is what a Keeper needs from its node.
type Config struct {
	Node   api.NodeID
	Host   *blockdev.Host
	Engine Engine
	// View returns the state as the node knows it; nil before the first contact with a manager.
	View        func() *api.Snapshot
	ViewChanged func() <-chan struct{}
	Propose     func(context.Context, *volume.Proposal) (*volume.Verdict, error)
	Dial        func(context.Context, *api.Node) (rpc.MirrorConn, error)
	// Info describes the node, with a new list of its volumes. It is optional.
	Info func(context.Context) api.NodeInfo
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
	Room                        func() (int64, error)
	Volume                      func(name string) Copy
	CopyContent                 func(ctx context.Context, from, to string) error
	Usage                       func(ctx context.Context, dir string) (int64, error)
	Free                        func(dir string) (int64, error)
	Empty                       func(dir string) (bool, error)
	Lstat                       func(path string) (os.FileInfo, error)
	Rename                      func(from, to string) error
	Remove, RemoveAll, SyncName func(path string) error
}

// Copy has the methods of blockdev.Volume.
type Copy interface {
	Note() (api.MirrorCopy, error)
	SetNote(api.MirrorCopy) error
	Size() int64
	Written() time.Time
	Reserve(size int64) error
	Format(ctx context.Context, size int64) error
	Open(ctx context.Context, use func(dir string) error) error
	Check(context.Context, blockdev.Check) error
	Tokens() blockdev.Tokens
	KeepAside() error
	HasPrevious() bool
	DropPrevious() error
	FallBack() error
	Retire(suffix string) (*blockdev.Volume, error)
	Remove() error
	Start(context.Context, blockdev.Config) error
	Status() (blockdev.Status, error)
	GoAlone(epoch uint64) error
	Link(epoch uint64, purpose blockdev.Purpose, socket *os.File, key []byte) error
	Grow() error
	Probe() error
	BeginComparison() error
	Stop() error
	Fault() string
	Clear(context.Context) error
	Idle() bool
}

// Keeper makes a node's copies follow their records. It keeps nothing that a later daemon would need.
type Keeper struct {
	Config
	Machine  Machine
	mu       sync.Mutex
	copies   map[string]*localCopy
	starting map[string]int // tasks that are being started, by volume
}

// NewKeeper returns a Keeper.
func NewKeeper(cfg Config) *Keeper {
	return &Keeper{Config: cfg, copies: map[string]*localCopy{}, starting: map[string]int{}, Machine: Machine{
		Names: cfg.Host.Names, Room: cfg.Host.Room, Volume: func(name string) Copy { return cfg.Host.Volume(name) },
		CopyContent: copyContent, Usage: tree.Usage, Free: tree.Free,
		Empty: tree.Empty, Lstat: os.Lstat, Rename: os.Rename, Remove: os.Remove, RemoveAll: os.RemoveAll, SyncName: tree.SyncName,
	}}
}

// localCopy is the node's part of one mirror. Each step holds mu.
type localCopy struct {
	*Keeper
	Copy
	Name    string
	mu      wait.Mutex     // held across calls of other nodes
	verdict volume.Verdict // the last one, which may be newer than the view
	primary primaryState

	// See admit.go.
	isNewer        bool      // than the primary's copy, so the next step retires this one
	refusedForRoom time.Time // the first of a series of refusals
}

func (k *Keeper) newLocalCopy(name string) *localCopy {
	return &localCopy{Keeper: k, Copy: k.Machine.Volume(name), Name: name}
}

const (
	// stepInterval separates two steps of a primary. The other nodes take a step when the view changes.
	stepInterval   = 100 * time.Millisecond
	proposeTimeout = 2 * time.Second
)

// Run works until ctx ends. The mirrors' processes outlive it.
func (k *Keeper) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	onDisk := k.Machine.Names()
	wait.Until(ctx, k.ViewChanged, func() bool {
		view := k.View()
		if view == nil || view.Cluster == nil {
			return false
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, name := range append(onDisk, api.SortedKeys(api.Mirrors.Encoded(view))...) {
			if k.copies[name] != nil {
				continue
			}
			c := k.newLocalCopy(name)
			k.copies[name] = c
			loops.Go(func() { c.run(ctx, &loops) })
		}
		onDisk = nil
		return false
	})
	return nil
}

var (
	retries = wait.Backoff{First: stepInterval, Last: 10 * time.Second, Factor: 2}
	// No change of the view shortens these pauses: each attempt to mount causes one.
	mountPauses = wait.Backoff{First: stepInterval, Last: time.Minute, Factor: 2}
)

// run takes steps until neither a record nor a copy is left.
func (c *localCopy) run(ctx context.Context, loops *sync.WaitGroup) {
	if strings.Contains(c.Name, blockdev.RetiredMark) {
		c.unfoldRetired(ctx, c.Name)
		return
	}
	var failures int
	var logged string // the last error
	for ctx.Err() == nil {
		changed := c.ViewChanged()
		c.mu.Lock()
		m, err := c.step(ctx, loops)
		c.mu.Unlock()
		isPrimary := m != nil && m.Primary.Node == c.Node
		var again <-chan time.Time
		switch {
		case api.CodeOf(err) == api.CodeUnavailable: // writes may wait for the next leader
			again = time.After(stepInterval)
		case err != nil:
			failures++
			if err.Error() != logged && ctx.Err() == nil {
				logged = err.Error()
				c.Log.Warn("mirror step", "volume", c.Name, "err", err)
			}
			pause := retries.After(failures)
			if isPrimary && !c.Idle() { // the link may break meanwhile
				pause = stepInterval
			}
			again = time.After(pause)
		case m == nil:
			if c.deregister() {
				return
			}
		case isPrimary, c.watchesLink(m):
			failures, logged = 0, ""
			again = time.After(stepInterval)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// deregister removes the copy from its Keeper and returns true, unless the view has a record again.
func (c *localCopy) deregister() bool {
	c.Keeper.mu.Lock()
	defer c.Keeper.mu.Unlock()
	if api.Mirrors.Encoded(c.View())[c.Name] != nil {
		return false
	}
	delete(c.copies, c.Name)
	return true
}

// record returns the newest record that the node knows, or nil, and its phase.
func (c *localCopy) record() (*api.Mirror, volume.MirrorPhase, error) {
	view := c.View()
	if view.Version().Compare(c.verdict.Version) < 0 {
		return c.verdict.Mirror, volume.PhaseOfRecord(c.verdict.Mirror, c.verdict.Version.Epoch), nil
	}
	m, err := api.Mirrors.Get(view, c.Name)
	return m, volume.PhaseOfRecord(m, view.Version().Epoch), err
}

// step does what the record needs next, and returns that record.
func (c *localCopy) step(ctx context.Context, loops *sync.WaitGroup) (*api.Mirror, error) {
	m, phase, err := c.record()
	if err != nil {
		return m, err
	}
	inDoubt := phase == volume.PhaseInDoubt
	drops := m != nil && m.Order == api.MirrorDrop
	note, err := c.Note()
	if err != nil && !drops { // a copy with a damaged note can still be deleted
		return m, c.fail(ctx, m, err)
	}
	c.isNewer = c.isNewer && m != nil && m.Primary.Node != c.Node
	if mustRetire(m, inDoubt, note) || c.isNewer {
		if err := c.retire(ctx, note, loops); err != nil {
			return m, err
		}
		note, c.isNewer = api.MirrorCopy{}, false
	}
	switch {
	case m == nil || m.ID == "":
		return m, nil
	case inDoubt:
		return m, c.showCopy(ctx, m, note)
	case m.Primary.Node == c.Node && !drops:
		return m, c.stepAsPrimary(ctx, m, note)
	}
	return m, c.stepAsOther(ctx, m, note)
}

// mustRetire reports whether the node has a copy that is no part of the present mirror. m may be nil.
func mustRetire(m *api.Mirror, inDoubt bool, note api.MirrorCopy) bool {
	switch {
	case note.ID == "":
		return false
	case m == nil || m.ID != note.ID:
		return true
	case inDoubt:
		return false
	}
	// After a recovery, a node may come back with data that is newer than the chosen copy.
	return note.Cluster != m.Cluster && note.Epoch > m.Base
}

// showCopy tells the leader the note of a mirror in doubt, unless the record has it.
func (c *localCopy) showCopy(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	if seen, has := m.Seen[c.Node]; has && seen == note {
		return nil
	}
	_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.ShowCopy, Copy: note})
	return err
}

// propose returns the record after a proposal.
func (c *localCopy) propose(ctx context.Context, m *api.Mirror, p volume.Proposal) (*api.Mirror, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	p.Volume, p.Node, p.ID, p.Epoch = c.Name, c.Node, m.ID, m.Epoch
	verdict, err := c.Propose(ctx, &p)
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "propose %s: %v", p.Kind, err)
	}
	c.verdict = *verdict
	if verdict.Refusal != "" {
		return nil, fmt.Errorf("%s is refused: %s", p.Kind, verdict.Refusal)
	}
	return verdict.Mirror, nil
}

// fail tells the leader why the primary cannot mount the volume, and returns that error. m may be nil.
func (c *localCopy) fail(ctx context.Context, m *api.Mirror, why error) error {
	isPrimary := m != nil && m.Primary.Node == c.Node
	isPassing := ctx.Err() != nil || errors.Is(why, api.ErrRuntimeUnavailable)
	if !isPrimary || isPassing {
		return why
	}
	c.primary.failures++
	c.primary.notBefore = time.Now().Add(mountPauses.After(c.primary.failures))
	if m.Faults[c.Node].Why == why.Error() {
		return why
	}
	_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Fail, Why: why.Error()})
	return errors.Join(why, err)
}

// unmount ends the volume's process at once, and the tasks that have the volume.
func (c *localCopy) unmount(ctx context.Context, note api.MirrorCopy) error {
	if c.Idle() && !c.primary.hadUsers {
		return nil
	}
	if note.Primary && note.Epoch > 0 {
		c.primary.hadUsers = true
	}
	if err := c.Clear(ctx); err != nil {
		return err
	}
	if !c.primary.hadUsers {
		return nil
	}
	if err := c.endTasks(ctx); err != nil {
		return err
	}
	c.primary.hadUsers = false
	return nil
}

// endTasks ends each task that has the volume, also if another one cannot be ended.
func (c *localCopy) endTasks(ctx context.Context) error {
	users, err := c.Engine.VolumeUsers(ctx, []string{c.Name})
	errs := []error{err}
	for _, u := range users {
		if u.Task != "" {
			errs = append(errs, c.Engine.EndTask(ctx, u.Task))
		}
	}
	return errors.Join(errs...)
}

// IsMounted reports whether a mirror may be mounted on the engine's directory of a volume.
func (k *Keeper) IsMounted(name string) bool {
	v := k.Machine.Volume(name)
	if v.Idle() {
		return false
	}
	note, err := v.Note()
	return err != nil || note.Primary
}

// Release ends all processes of a node that has left its cluster. The copies stay.
func (k *Keeper) Release(ctx context.Context) error {
	var errs []error
	for _, name := range k.Machine.Names() {
		errs = append(errs, k.newLocalCopy(name).release(ctx))
	}
	return errors.Join(errs...)
}

// release lets a primary flush its data while its link holds. It then ends the copy's process.
func (c *localCopy) release(ctx context.Context) error {
	note, _ := c.Note() // without a note, the process is only killed
	if note.Primary && c.Stop() == nil {
		wait.Poll(ctx, stepInterval, func() bool {
			status, err := c.Status()
			return err != nil || status.State == blockdev.Broken
		})
	}
	if err := c.Clear(ctx); err != nil {
		return err
	}
	return c.removeMountPoint(ctx)
}
