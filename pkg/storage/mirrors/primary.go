package mirrors

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// primaryState only spares work: a daemon that starts without it does the same steps.
type primaryState struct {
	mirror        string // the ID of the mirror whose epochs these are
	hasMountPoint bool   // a mount has created the engine's volume, and may have failed since
	hadUsers      bool   // tasks may still run on a mount that has ended
	ended         uint64 // the epoch whose order to end is carried out, but not yet reported
	invited       uint64 // the epoch of the last invitation
	refused       string // why the second copy is of no use
	heldBy        string // the processes for which the last unmount has waited
	joins         int    // since the last one that has lasted
	lastJoin      time.Time
	spoiled       bool // the last join has failed because the primary could not read its own copy

	overtaken volume.MirrorIncident // for the next report

	triedToGrow time.Time
	lacksRoom   string // the hostname of the node that has last been too full for a growth

	plain *api.Generation // see volume.Proposal.Plain; nil: not looked at since the first copy was made

	failures  int // to make or mount the copy, in a row
	notBefore time.Time

	reported      time.Time
	reportedTotal int64
}

// useMirror forgets the epochs of an earlier mirror. After a restore, they count anew.
func (p *primaryState) useMirror(id string) {
	if p.mirror != id {
		p.mirror = id
		p.ended, p.invited, p.refused, p.lacksRoom = 0, 0, "", ""
	}
}

// joinPauses keep a second copy that fails again and again from slowing the volume down.
var joinPauses = wait.Backoff{First: stepInterval, Last: 30 * time.Second, Factor: 2}

// joinHasLasted reports whether the last join began so long ago that it ends a series of failures.
func (p *primaryState) joinHasLasted() bool { return time.Since(p.lastJoin) > 4*joinPauses.Last }

// stepAsPrimary takes the primary's next step.
func (c *localCopy) stepAsPrimary(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	c.primary.useMirror(m.ID)
	if !note.Primary { // a process would be that of the second copy
		return c.withoutProcess(ctx, m, note)
	}
	status, err := c.Status()
	switch {
	case errors.Is(err, blockdev.ErrNoProcess):
		return c.withoutProcess(ctx, m, note)
	case err != nil:
		return err
	case status.State == blockdev.Starting:
		return nil
	case isLeftOver(m, status):
		return c.unmount(ctx, note)
	case status.Hangs && c.secondMayTakeOver(m):
		return c.fail(ctx, m, errors.New("its disk finishes no request"))
	case status.State == blockdev.Broken, status.Epoch != m.Epoch, c.primary.refused != "", hasLinkOf04(status):
		return c.goAlone(ctx, m, status)
	case status.Stopping:
		return c.whileUnmounting(ctx, m, status)
	}
	return c.whileMounted(ctx, m, status)
}

// whileUnmounting tells users what the unmount waits for. Its flush has no time limit.
func (c *localCopy) whileUnmounting(ctx context.Context, m *api.Mirror, process blockdev.Status) error {
	c.noteHolders(process)
	old := volume.StatusOf(c.View(), m)
	next := old
	next.Obstacle, next.Hangs = "", process.Hangs
	if next == old {
		return nil
	}
	_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Report, Status: next})
	return err
}

// secondMayTakeOver reports whether the second copy is current, and its node seems able to mount it.
func (c *localCopy) secondMayTakeOver(m *api.Mirror) bool {
	return m.Current && volume.IsReady(c.View(), m.Second.Node) && !volume.HasFailed(m, m.Second.Node)
}

// isLeftOver reports whether the primary's process has outlived a fault, or two promotions.
func isLeftOver(m *api.Mirror, status blockdev.Status) bool {
	awaitsMount := !volume.IsMounted(m) && m.Order == ""
	return awaitsMount && status.Epoch <= m.Epoch
}

// mustUnmount reports whether the leader's order needs the volume unmounted.
func mustUnmount(m *api.Mirror) bool {
	if m.Order == api.MirrorMount {
		return m.Mounted != m.MirrorSpec // else the order is carried out
	}
	return m.Order != ""
}

// whileMounted takes the next step of a primary whose process works in the record's epoch.
func (c *localCopy) whileMounted(ctx context.Context, m *api.Mirror, status blockdev.Status) error {
	var obstacle string
	unmounts := mustUnmount(m)
	if unmounts {
		unused, err := c.unused(ctx)
		if unused {
			return c.Stop()
		}
		if err != nil {
			obstacle = err.Error()
		}
	}
	if !unmounts && !status.Marks {
		return c.askForMount(ctx, m)
	}
	canGrow := !unmounts
	if canGrow && c.mayRetryGrowth(m) {
		c.enlarge(ctx, m)
	}
	mustGrow := canGrow && status.Size < c.Size()
	switch {
	case canGrow && onlyResizes(m):
		return c.claimSize(ctx, m)
	case !unmounts && volume.SecondMustGo(m), mustGrow && status.State != blockdev.Alone:
		return c.goAlone(ctx, m, status)
	case mustGrow:
		return c.Grow()
	case !unmounts && status.State == blockdev.Alone && volume.IsReady(c.View(), m.Second.Node):
		c.invite(ctx, m, status)
	case status.State == blockdev.Mirrored && !m.Current:
		return c.endJoin(ctx, m)
	}
	return c.report(ctx, m, status, obstacle)
}

// keepReserved allocates the blocks that the image has lost. Without them, the copy works until the disk is full.
func (c *localCopy) keepReserved() {
	if err := c.Reserve(c.Size()); err != nil {
		c.Log.Warn("a mirror's copy is not fully reserved", "volume", c.Name, "err", err)
	}
}

// withoutProcess carries out an order that needs the volume unmounted, or else mounts it. The second copy's process
// ends first, so the previous primary can acknowledge nothing more.
func (c *localCopy) withoutProcess(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	if why := c.Fault(); why != "" && !volume.HasFailed(m, c.Node) {
		return c.fail(ctx, m, errors.New(why))
	}
	if err := c.unmount(ctx, note); err != nil {
		return err
	}
	switch m.Order {
	case api.MirrorWait: // the transfer may bring other files
		return c.Remove()
	case api.MirrorLeave:
		_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Release, Why: c.primary.heldBy})
		return err
	case api.MirrorUnfold, api.MirrorDelete:
		return c.end(ctx, m, note)
	}
	if time.Now().Before(c.primary.notBefore) {
		return nil
	}
	if m.Made {
		return c.mount(ctx, m, note)
	}
	return c.makeAndMount(ctx, m, note)
}

// makeAndMount makes the first copy as soon as the plain volume is complete and unused.
func (c *localCopy) makeAndMount(ctx context.Context, m *api.Mirror, old api.MirrorCopy) error {
	if c.comesBack(c.Name) {
		return nil
	}
	unused, err := c.unused(ctx)
	if err != nil {
		return c.fail(ctx, m, err)
	}
	if !unused {
		return nil
	}
	if c.plainHasReturned(ctx) {
		old = api.MirrorCopy{}
	}
	note, err := c.makeFirstCopy(ctx, m, old)
	if err != nil {
		return c.fail(ctx, m, err)
	}
	if err := c.lookAtPlain(ctx); err != nil {
		return err
	}
	return c.mount(ctx, m, note)
}

// checkCopy fails unless the copy has every acknowledged write, and can be mounted. A disk may be new, or a snapshot from an earlier time.
func (c *localCopy) checkCopy(ctx context.Context, m *api.Mirror, note api.MirrorCopy, depth blockdev.Check) error {
	switch {
	case note.ID != m.ID || c.Size() == 0:
		return errors.New("its copy is missing")
	case !volume.HasAllWrites(m, note), c.isBehindSecond(ctx, m):
		return errors.New("its copy is from an earlier time")
	}
	return c.Check(ctx, depth)
}

// isBehindSecond finds a snapshot from the present epoch, as far as the second copy's node answers.
func (c *localCopy) isBehindSecond(ctx context.Context, m *api.Mirror) bool {
	if !c.secondMayTakeOver(m) {
		return false
	}
	second, err := c.askSecond(ctx, m, peerRequest{AsksTokens: true})
	return err == nil && c.Tokens().Behind(second.Tokens)
}

// mount mounts the mirror on the engine's directory of the volume. The content is in the mirror, so no container can start without it.
// The second copy stays current while the engine is away, or if this node cannot mount its own.
func (c *localCopy) mount(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	c.primary.ended = 0 // unfolded files are put aside here
	content, err := c.Engine.CreateVolume(ctx, c.Name, m.Stack, nil)
	if err != nil {
		return c.fail(ctx, m, err)
	}
	if m.Made { // a backup would take the engine's new, empty directory
		if err := c.setAside(ctx, content); err != nil {
			return c.fail(ctx, m, err)
		}
		c.primary.hasMountPoint = true
	}
	if err := c.checkCopy(ctx, m, note, c.depthOfCheck(m)); err != nil {
		return c.fail(ctx, m, err)
	}
	claimed, err := c.claim(ctx, m, volume.Proposal{Kind: volume.Mount, Mounted: m.MirrorSpec, Plain: c.primary.plain})
	if err != nil {
		return err
	}
	if err := c.startPrimary(ctx, claimed, content); err != nil {
		return c.fail(ctx, claimed, err)
	}
	return nil
}

// depthOfCheck includes the marked regions if the second copy could replace an unreadable one.
func (c *localCopy) depthOfCheck(m *api.Mirror) blockdev.Check {
	if c.secondMayTakeOver(m) {
		return blockdev.CheckMarked
	}
	return blockdev.CheckMount
}

// startPrimary gives the image its size, and starts the process that mounts it above the directory content.
func (c *localCopy) startPrimary(ctx context.Context, m *api.Mirror, content string) error {
	c.primary.heldBy = ""
	c.keepReserved()
	c.enlarge(ctx, m)
	if err := c.setAside(ctx, content); err != nil {
		return err
	}
	return c.Copy.Start(ctx, blockdev.Config{
		Epoch: m.Epoch, MountPoint: filepath.Dir(content), SelfFlush: m.SelfFlush, SyncDirectories: syncsDirectories(c.View(), m.Volume),
	})
}

// claim has the second copy marked as stale. The copy stores the epoch first, so no current copy has an older one.
// Each attempt writes the note: an earlier one may have reached only the page cache.
func (c *localCopy) claim(ctx context.Context, m *api.Mirror, p volume.Proposal) (*api.Mirror, error) {
	if err := c.SetNote(api.MirrorCopy{ID: m.ID, Cluster: m.Cluster, Epoch: m.Epoch + 1, Whole: true, Primary: true}); err != nil {
		return nil, c.fail(ctx, m, err)
	}
	return c.propose(ctx, m, p)
}

// claimMounted goes on alone, and records these settings as those of the mounted volume.
func (c *localCopy) claimMounted(ctx context.Context, m *api.Mirror, mounted api.MirrorSpec) error {
	claimed, err := c.claim(ctx, m, volume.Proposal{Kind: volume.Mount, Mounted: mounted})
	if err != nil {
		return err
	}
	return c.GoAlone(claimed.Epoch)
}

// goAlone gives up the link. Reading the record would not do: an earlier EndJoin may still be on its way.
func (c *localCopy) goAlone(ctx context.Context, m *api.Mirror, status blockdev.Status) error {
	fault := c.faultOfSecond(m, status)
	claimed, err := c.claim(ctx, m, volume.Proposal{Kind: volume.GoAlone, Why: fault})
	if err != nil {
		return err
	}
	c.primary.refused, c.primary.spoiled = "", status.OwnFailure
	c.Log.Info("mirror goes on with one copy", "volume", c.Name, "epoch", claimed.Epoch, "why", cmp.Or(fault, status.Why, "its second copy changes"))
	return c.GoAlone(claimed.Epoch)
}

// faultOfSecond says why the leader should avoid the second copy's node, or returns "". A link that breaks after its
// join is no fault of that node, unless that happens again and again.
func (c *localCopy) faultOfSecond(m *api.Mirror, status blockdev.Status) string {
	wasEarlierCopy := status.Epoch != m.Epoch
	if wasEarlierCopy || status.OwnFailure {
		return ""
	}
	breaksOften := c.primary.joins > 3 && !c.primary.joinHasLasted()
	if status.WasFilled && !breaksOften {
		return ""
	}
	return cmp.Or(c.primary.refused, status.Why)
}

// invite gives the two processes their connections. A failure needs a new epoch.
func (c *localCopy) invite(ctx context.Context, m *api.Mirror, status blockdev.Status) {
	p := &c.primary
	if p.joinHasLasted() {
		p.joins = 0
	}
	hasFailed := volume.HasFailed(m, m.Second.Node) || p.spoiled
	pauses := hasFailed && time.Since(p.lastJoin) < joinPauses.After(p.joins)
	if p.invited == m.Epoch || pauses {
		return
	}
	if !status.Probed {
		_ = c.Probe() // the next step asks again
		return
	}
	p.invited = m.Epoch
	p.joins++
	p.lastJoin = time.Now()
	first := peerRequest{Link: firstLink, Resync: true, Size: c.Size(), Tokens: c.Tokens()}
	for _, req := range []peerRequest{first, {Link: blockdev.Leg, Size: first.Size}} {
		if err := c.link(ctx, m, req); err != nil {
			p.refused = err.Error()
			break
		}
	}
	if p.refused == hasNewerCopy {
		p.overtaken = volume.MirrorIncident{At: time.Now().UTC(), Hostname: m.Second.Hostname}
	}
}

// link opens one of the two connections of a join.
func (c *localCopy) link(ctx context.Context, m *api.Mirror, req peerRequest) error {
	var res peerResponse
	conn, err := c.callSecond(ctx, m, req, &res)
	if err != nil {
		return err
	}
	if req.Resync && !res.Resync {
		conn.Close()
		return errors.New("its mirror process has ended, or is from version 0.4")
	}
	return passToProcess(conn, c.Copy, m.Epoch, req.purpose())
}

// endJoin follows the order of the rules: flushes wait for the copy already, then it is marked as whole, then current.
func (c *localCopy) endJoin(ctx context.Context, m *api.Mirror) error {
	if _, err := c.askSecond(ctx, m, peerRequest{Whole: true}); err != nil {
		return api.Errorf(api.CodeUnavailable, "%v", err) // the link may break meanwhile, so no pause may grow
	}
	_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.EndJoin})
	return err
}
