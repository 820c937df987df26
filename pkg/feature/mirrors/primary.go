package mirrors

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/mirror"
	"github.com/orch-dev/orch/pkg/volume"
	"github.com/orch-dev/orch/pkg/wait"
)

// primaryState only spares work: a daemon that starts without it does the same steps.
type primaryState struct {
	mirror   string // the ID of the mirror whose epochs these are
	hadUsers bool   // tasks may still run on a mount that has ended
	ended    uint64 // the epoch whose order to end is carried out, but not yet reported
	invited  uint64 // the epoch of the last invitation
	refused  string // why the second copy is of no use
	joins    int    // since the last one that has lasted
	lastJoin time.Time

	failures  int // to make or mount the copy, in a row
	notBefore time.Time

	reported   time.Time
	endCompare context.CancelFunc // nil: no comparison runs
	compared   atomic.Pointer[comparison]
}

type comparison struct {
	epoch uint64
	equal bool
	err   error
}

func (p *primaryState) stopComparing() {
	if p.endCompare != nil {
		p.endCompare()
	}
}

// joinPauses keep a second copy that fails again and again from slowing the volume down.
var joinPauses = wait.Backoff{First: look, Last: 30 * time.Second, Factor: 2}

// lead takes the primary's next step.
func (c *kept) lead(ctx context.Context, m *api.Mirror, note api.MirrorCopy, loops *sync.WaitGroup) error {
	status, err := mirror.Status{}, mirror.ErrNoProcess
	if note.Primary { // else the process is the second copy's
		status, err = c.Status()
	}
	ends := m.Order != "" && (m.Order != api.MirrorMount || m.Mounted != m.MirrorSpec)
	obstacle := ""
	if p := &c.primary; p.mirror != m.ID { // after a restore, the epochs count anew
		p.mirror, p.ended, p.invited, p.refused = m.ID, 0, 0, ""
	}
	switch {
	case errors.Is(err, mirror.ErrNoProcess):
		return c.withoutProcess(ctx, m, note)
	case err != nil || status.State == mirror.Starting:
		return err
	case !isMounted(m) && m.Order == "" && status.Epoch <= m.Epoch: // the process has outlived a fault, or two promotions
		return c.unmount(ctx, note)
	case status.State == mirror.Broken || status.Epoch != m.Epoch || c.primary.refused != "":
		return c.goAlone(ctx, m, status)
	case status.Stopping:
		return nil
	case ends:
		if unused, err := c.unused(ctx); err != nil {
			obstacle = err.Error()
		} else if unused {
			c.primary.stopComparing()
			return c.Stop()
		}
	}
	switch {
	case m.Next != "" && m.Next != m.Second.Node && !ends:
		return c.goAlone(ctx, m, status)
	case status.State == mirror.Alone && !ends && volume.IsReady(c.View(), m.Second.Node):
		c.invite(ctx, m)
	case status.State == mirror.Mirrored && !m.Current:
		return c.endJoin(ctx, m)
	}
	return c.report(ctx, m, status, obstacle, loops)
}

// withoutProcess carries out an order that needs the volume unmounted, or else mounts it. The second copy's process
// ends first, so the previous primary can acknowledge nothing more.
func (c *kept) withoutProcess(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	if why := c.Fault(); why != "" && m.Faults[c.Node].Why == "" {
		return c.fail(ctx, m, errors.New(why))
	}
	if err := c.unmount(ctx, note); err != nil {
		return err
	}
	switch m.Order {
	case api.MirrorWait: // the transfer may bring other files
		return c.Remove()
	case api.MirrorLeave:
		_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Release})
		return err
	case api.MirrorUnfold, api.MirrorDelete:
		return c.end(ctx, m, note)
	}
	if time.Now().Before(c.primary.notBefore) || !m.Made && c.comesBack(c.Name) {
		return nil
	}
	if !m.Made {
		unused, err := c.unused(ctx)
		if !unused {
			return c.fail(ctx, m, err)
		}
		if note, err = c.make(ctx, m, note); err != nil {
			return c.fail(ctx, m, err)
		}
	}
	return c.mount(ctx, m, note)
}

// checkCopy fails unless the copy has every acknowledged write, and can be mounted. A disk may be new, or a snapshot from an earlier time.
func (c *kept) checkCopy(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	switch {
	case note.ID != m.ID || c.Size() == 0:
		return errors.New("its copy is missing")
	case !note.Whole || note.Epoch < m.Since:
		return errors.New("its copy is from an earlier time")
	}
	return c.Open(ctx, func(string) error { return nil })
}

// mount mounts the mirror on the engine's directory of the volume. The content is in the mirror, so no container can start without it.
// The second copy stays current while the engine is away, or if this node cannot mount its own.
func (c *kept) mount(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	c.primary.ended = 0 // unfolded files are put aside here
	content, err := c.Engine.CreateVolume(ctx, c.Name, m.Stack, nil)
	if err == nil && m.Made { // a backup would take the engine's new, empty directory
		err = c.setAside(ctx, content)
	}
	if err == nil {
		err = c.checkCopy(ctx, m, note)
	}
	if err != nil {
		return c.fail(ctx, m, err)
	}
	if m, err = c.claim(ctx, m, volume.Proposal{Kind: volume.Mount, Mounted: m.MirrorSpec}); err != nil {
		return err
	}
	if c.Size() < m.Size {
		if err := c.Reserve(m.Size); err != nil {
			c.Log.Warn("a mirror cannot grow", "volume", c.Name, "err", err)
		}
	}
	if err = c.setAside(ctx, content); err == nil {
		err = c.Copy.Start(ctx, mirror.Config{Epoch: m.Epoch, MountPoint: filepath.Dir(content), SelfFlush: m.SelfFlush})
	}
	return c.fail(ctx, m, err)
}

// claim has the second copy marked as stale. The copy stores the epoch first, so no current copy has an older one.
// Each attempt writes the note: an earlier one may have reached only the page cache.
func (c *kept) claim(ctx context.Context, m *api.Mirror, p volume.Proposal) (*api.Mirror, error) {
	if err := c.SetNote(api.MirrorCopy{ID: m.ID, Cluster: m.Cluster, Epoch: m.Epoch + 1, Whole: true, Primary: true}); err != nil {
		return nil, c.fail(ctx, m, err)
	}
	c.primary.stopComparing()
	return c.propose(ctx, m, p)
}

// goAlone gives up the link. Reading the record would not do: an earlier EndJoin may still be on its way.
func (c *kept) goAlone(ctx context.Context, m *api.Mirror, status mirror.Status) error {
	p := volume.Proposal{Kind: volume.GoAlone}
	if status.Epoch == m.Epoch && (!status.WasFilled || c.primary.joins > 3 && time.Since(c.primary.lastJoin) < 4*joinPauses.Last) {
		p.Why = cmp.Or(c.primary.refused, status.Why)
	}
	m, err := c.claim(ctx, m, p)
	if err != nil {
		return err
	}
	c.primary.refused = ""
	c.Log.Info("mirror goes on with one copy", "volume", c.Name, "epoch", m.Epoch, "why", cmp.Or(p.Why, status.Why, "its second copy changes"))
	return c.GoAlone(m.Epoch)
}

// invite gives the two processes their connections. A failure needs a new epoch.
func (c *kept) invite(ctx context.Context, m *api.Mirror) {
	p := &c.primary
	if time.Since(p.lastJoin) > 4*joinPauses.Last {
		p.joins = 0
	}
	if p.invited == m.Epoch || time.Since(p.lastJoin) < joinPauses.After(p.joins) && m.Faults[m.Second.Node].Why != "" {
		return
	}
	p.invited, p.joins, p.lastJoin = m.Epoch, p.joins+1, time.Now()
	for _, purpose := range []mirror.Purpose{mirror.Fill, mirror.Leg} {
		conn, err := c.call(ctx, m, visit{Link: purpose, Size: c.Size()})
		if err == nil {
			err = passOn(conn, c.Copy, m.Epoch, purpose)
		}
		if err != nil {
			p.refused = err.Error()
			return
		}
	}
}

// endJoin follows the order of the rules: flushes wait for the copy already, then it is marked as whole, then current.
func (c *kept) endJoin(ctx context.Context, m *api.Mirror) error {
	conn, err := c.call(ctx, m, visit{Whole: true})
	if err != nil {
		return api.Errorf(api.CodeUnavailable, "%v", err) // the link may break meanwhile, so no pause may grow
	}
	conn.Close()
	_, err = c.propose(ctx, m, volume.Proposal{Kind: volume.EndJoin})
	return err
}

// report sends the status if it has changed enough, and compares the copies when that is due.
func (c *kept) report(ctx context.Context, m *api.Mirror, now mirror.Status, obstacle string, loops *sync.WaitGroup) error {
	p := &c.primary
	if time.Since(p.reported) < time.Second {
		return nil
	}
	p.reported = time.Now()
	old := volume.StatusOf(c.View(), m)
	next := old
	next.Obstacle, p.failures = obstacle, 0
	if now.Total != old.Total && now.Total > 0 || max(now.Used-old.Used, old.Used-now.Used) > now.Total/100 {
		next.Used, next.Total = now.Used, now.Total
	}
	if now.State == mirror.Filling && now.Filled >= old.Filled+5 {
		next.Filled = now.Filled
	}
	done := p.compared.Load()
	switch linked := now.State == mirror.Mirrored && m.Current; {
	case done != nil && (done.epoch != m.Epoch || done.err != nil || !linked):
	case done != nil && done.equal:
		next.Equal = time.Now().UTC()
	case done != nil:
		next.Differed = time.Now().UTC()
	case linked && p.endCompare == nil && !old.Equal.IsZero() && time.Since(old.Equal).Abs() > cmp.Or(c.CompareEvery, 7*24*time.Hour):
		comparing, end := context.WithCancel(ctx)
		p.endCompare = end
		loops.Go(func() { p.compared.Store(c.compare(comparing, m)) })
	}
	if next != old {
		if _, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Report, Status: next}); err != nil {
			return err
		}
	}
	if done != nil {
		p.stopComparing()
		p.compared.Store(nil)
		p.endCompare = nil
	}
	if next.Differed != old.Differed { // tasks have read the primary's copy, so that one counts
		p.refused = "its data has differed from the primary's"
	}
	return nil
}

func (c *kept) compare(ctx context.Context, m *api.Mirror) *comparison {
	equal := false
	conn, err := c.call(ctx, m, visit{Compare: true})
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		equal, err = c.Compare(ctx, conn)
	}
	if err != nil && ctx.Err() == nil {
		c.Log.Warn("cannot compare the copies of a mirror", "volume", c.Name, "err", err)
		wait.Sleep(ctx, time.Hour)
	}
	return &comparison{m.Epoch, equal, err}
}
