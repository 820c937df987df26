package blockdev

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// join is the primary's link to a second copy, from the arrival of its two connections until it breaks.
type join struct {
	*primary
	ctx   context.Context
	end   context.CancelCauseFunc
	epoch uint64
	leg   *link
	calls *link // Resync
}

// beginJoin starts a join if both its connections have come. The caller holds p.mu.
func (p *primary) beginJoin() {
	j := &join{primary: p, epoch: p.status.Epoch, leg: p.links[Leg], calls: p.links[Resync]}
	if j.leg == nil || j.calls == nil {
		return
	}
	j.ctx, j.end = context.WithCancelCause(p.life)
	p.endJoin = j.end
	p.setState(Filling)
	context.AfterFunc(j.ctx, j.markBroken)
	p.users.Go(func() {
		p.joining.Lock()
		defer p.joining.Unlock()
		if err := j.resync(); err != nil {
			j.fail(err)
		}
	})
}

// inEpoch calls change with j.mu held, unless the primary has gone on alone since.
func (j *join) inEpoch(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.status.Epoch == j.epoch {
		change()
	}
}

// whileLinked is inEpoch for a link that holds.
func (j *join) whileLinked(change func()) {
	j.inEpoch(func() {
		if j.ctx.Err() == nil {
			change()
		}
	})
}

// leadWrites lets each later write and flush wait for the second copy.
func (j *join) leadWrites() { j.whileLinked(func() { j.relay.toPeer(j.ctx, j.end, j.leg) }) }

func (j *join) noteProgress(now progress) {
	j.inEpoch(func() { j.status.Filled, j.status.Sent = now.percent, now.sent })
}

// fail ends the join, or the whole process if its own disk has failed.
func (j *join) fail(err error) {
	if errors.As(err, new(fault)) {
		j.process.end(err)
	}
	j.end(err)
}

// markBroken notes the end of the link. If the join had not ended, no proposal can make the second copy current, so the
// writes need not wait for a commit.
func (j *join) markBroken() {
	j.leg.Close()
	j.calls.Close()
	if j.life.Err() != nil { // after an unmount, the second copy must stay current to take over
		return
	}
	why := context.Cause(j.ctx)
	j.inEpoch(func() {
		j.status.WasFilled = j.status.State == Mirrored
		j.status.Why = why.Error()
		j.status.OwnFailure = errors.As(why, new(unreadableError))
		j.setState(Broken)
		j.current = nil
		if !j.status.WasFilled {
			j.relay.toSink(j.life)
		}
	})
}

// resync copies what has changed. It then clears marks until the link breaks, or the volume is unmounted.
func (j *join) resync() error {
	buffer, err := newBuffer(regionSize)
	if err != nil {
		return err
	}
	copies := &pair{
		ctx: j.ctx, fail: j.fail, epoch: j.epoch, size: j.marker.imageSize(), disk: j.disk, marks: j.marks, marker: j.marker, quorum: j.quorum,
		findings: &j.findings, peer: newPeer(j.calls), buffer: buffer,
	}
	context.AfterFunc(j.ctx, copies.close)
	period := cmp.Or(j.Rest, DefaultPatience.Rest) / 2
	err = (&catchUp{pair: copies, renewEvery: period, leadWrites: j.leadWrites, report: j.noteProgress}).run()
	if unreadable, is := errors.AsType[unreadableError](err); is {
		go j.lostBlock(unreadable)
		go j.trim() // the block may be free
	}
	if err != nil {
		return err
	}
	j.whileLinked(func() {
		j.setState(Mirrored)
		j.status.Filled, j.status.ComparesItself, j.current = 100, true, copies
	})
	for {
		select {
		case <-j.ctx.Done():
			return nil
		case <-j.unmounted:
			return copies.clearMarks(true)
		case <-time.After(period):
		}
		if err := copies.clearMarks(false); err != nil {
			return err
		}
	}
}
