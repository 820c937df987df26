package mirrors

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/mirror"
	"github.com/orch-dev/orch/pkg/volume"
	"github.com/orch-dev/orch/pkg/wait"
)

// comparison is the result of a comparison by the daemons. Only a link with a process of version 0.4 needs one.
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

// report sends the status if it has changed enough, and compares the copies when that is due.
func (c *localCopy) report(ctx context.Context, m *api.Mirror, process mirror.Status, obstacle string, loops *sync.WaitGroup) error {
	p := &c.primary
	isResized := process.Total != p.reportedTotal // the leader must know that before a join ends: see hasNotGrown
	if time.Since(p.reported) < time.Second && !isResized {
		return nil
	}
	p.reported, p.reportedTotal = time.Now(), process.Total
	p.failures = 0
	old := volume.StatusOf(c.View(), m)
	next := withFindings(withProgress(old, process), m, process.Findings)
	next.Obstacle, next.Hangs, next.MustRemount = obstacle, process.Hangs, !process.Marks
	next.Cramped = c.cramped(m, process)
	if p.overtaken.At.After(next.Damage.Overtaken.At) {
		next.Damage.Overtaken = p.overtaken
	}

	linked := process.State == mirror.Mirrored && m.Current
	done, differs := p.compared.Load(), false
	switch {
	case done == nil:
		if linked && c.comparisonIsDue(next) {
			c.beginComparison(ctx, m, process, loops)
		}
	case done.err != nil, done.epoch != m.Epoch, !linked: // a result counts only if the link has held
	case done.equal:
		next.Equal = time.Now().UTC()
	default:
		next.Differed, next.Damage.DifferedFiles = time.Now().UTC(), ""
		differs = true
	}

	if c.isNews(m, old, next) {
		if _, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Report, Status: next}); err != nil {
			return err
		}
	}
	if done != nil {
		p.stopComparing()
		p.compared.Store(nil)
		p.endCompare = nil
	}
	if differs { // tasks have read the primary's copy, so that one counts
		p.refused = "its data has differed from the primary's"
	}
	return nil
}

// withProgress returns a status with those numbers of the process that have changed enough for a commit.
func withProgress(status volume.MirrorStatus, process mirror.Status) volume.MirrorStatus {
	isResized := process.Total > 0 && process.Total != status.Total
	usedChange := max(process.Used-status.Used, status.Used-process.Used)
	if isResized || usedChange > process.Total/100 {
		status.Used, status.Total = process.Used, process.Total
	}
	hasBegun := status.Filled == 0 && process.Sent > 0 // at 0%, users see why the last join has failed
	if process.State == mirror.Filling && (hasBegun || process.Filled >= status.Filled+5) {
		status.Filled = max(process.Filled, 1)
	}
	return status
}

func (c *localCopy) comparisonIsDue(status volume.MirrorStatus) bool {
	if c.primary.endCompare != nil || status.Equal.IsZero() {
		return false
	}
	return time.Since(status.Equal).Abs() > cmp.Or(c.CompareEvery, 7*24*time.Hour)
}

func (c *localCopy) beginComparison(ctx context.Context, m *api.Mirror, process mirror.Status, loops *sync.WaitGroup) {
	if process.ComparesItself {
		_ = c.BeginComparison() // the link may have broken meanwhile
		return
	}
	comparing, end := context.WithCancel(ctx)
	c.primary.endCompare = end
	loops.Go(func() { c.primary.compared.Store(c.compare(comparing, m)) })
}

// compare compares the copies. After a failure it waits, so that the next attempt does not follow at once.
func (c *localCopy) compare(ctx context.Context, m *api.Mirror) *comparison {
	equal, err := c.compareWithSecond(ctx, m)
	if err != nil && ctx.Err() == nil {
		c.Log.Warn("cannot compare the copies of a mirror", "volume", c.Name, "err", err)
		wait.Sleep(ctx, time.Hour)
	}
	return &comparison{m.Epoch, equal, err}
}

func (c *localCopy) compareWithSecond(ctx context.Context, m *api.Mirror) (equal bool, _ error) {
	conn, err := c.callSecond(ctx, m, peerRequest{Compare: true}, &peerResponse{})
	if err != nil {
		return false, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	return c.Compare(ctx, conn)
}

// isNews reports whether a status is worth a report. An older leader drops the health, and would get it again and again.
func (c *localCopy) isNews(m *api.Mirror, old, next volume.MirrorStatus) bool {
	isOlder := func(n *api.Node) bool { return !n.Info.Has(api.FeatureMirrorMarks) }
	isUrgent := next.Hangs || next.Cramped != old.Cramped || next.MustRemount && onlyResizes(m)
	if !isUrgent && slices.ContainsFunc(c.View().Managers(), isOlder) {
		next.MirrorHealth = old.MirrorHealth
	}
	return next != old
}
