package blockdev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// primary is the process that has the volume mounted. mount.go starts its programs, join.go links it to a second copy,
// and unmount.go ends it.
type primary struct {
	*process
	life      context.Context
	mounted   context.Context // ends when the unmount begins
	stop      context.CancelFunc
	unmounted chan struct{} // closed when the file system has sent its last request
	grows     chan struct{}

	marker *marker
	quorum *quorum
	export *export
	relay  relay
	// Only the goroutine of run uses these.
	fuse, sink, both *program
	device           string // the loop device

	findings findings
	joining  sync.Mutex // held by a join for as long as it uses the tokens
	trimming sync.Mutex
	upkeep   sync.WaitGroup // the goroutines that look at the mount point until the unmount begins

	// process.mu guards these.
	endJoin    context.CancelCauseFunc // nil: the epoch has no join
	endProbe   context.CancelFunc      // nil: the epoch has no probe
	current    *pair                   // nil unless the state is Mirrored
	stateSince time.Time
}

func newPrimary(ctx, life context.Context, base *process) *primary {
	p := &primary{process: base, life: life, unmounted: make(chan struct{}), grows: make(chan struct{}, 1), stateSince: time.Now()}
	p.mounted, p.stop = context.WithCancel(ctx)
	context.AfterFunc(life, p.stop)
	p.marker, p.quorum = newMarker(p.marks, p.status.Size), newQuorum(p.end)
	p.export = &export{disk: p.disk, marker: p.marker, quorum: p.quorum, repair: p.repairRead}
	return p
}

// run serves the volume until it is stopped, or fails. signalled ends with the stop signal.
func (p *primary) run(signalled context.Context) error {
	if err := p.serve(p.handle); err != nil {
		return err
	}
	undo, err := p.mount()
	if err != nil {
		return fault{err}
	}
	p.lockMemory()
	p.useDevice()
	p.upkeep.Go(func() { p.watch(p.mounted) })
	if p.SelfFlush {
		p.upkeep.Go(func() { p.flushOften(p.mounted) })
	}
	for p.mounted.Err() == nil {
		select {
		case <-p.grows:
			p.grow()
		case <-p.mounted.Done():
		}
	}
	if p.life.Err() != nil {
		undo()
		return context.Cause(p.life)
	}
	ctx, giveUp := context.WithCancel(p.life)
	defer giveUp()
	context.AfterFunc(signalled, func() {
		wait.Sleep(ctx, stopPatience)
		giveUp()
	})
	return p.unmount(ctx, undo)
}

// check mounts the volume and unmounts it again, which also replays the log of its file system.
func (p *primary) check() error {
	undo, err := p.mount()
	if err != nil {
		return fault{err}
	}
	p.stop()
	ctx, cancel := context.WithTimeout(p.life, stopPatience)
	defer cancel()
	if err := p.unmount(ctx, undo); err != nil || p.Check != CheckMarked {
		return err
	}
	return p.readMarked() // the mount has added marks
}

// readMarked fails if the next join could not read the marked regions.
func (p *primary) readMarked() error {
	buffer, err := newBuffer(regionSize)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(buffer) }()
	for r := range p.marker.marked().within(p.status.Size) {
		if p.disk.readRegion(r, buffer) != 0 {
			return fault{errors.New("its disk cannot read all of its copy")}
		}
	}
	return nil
}

// setState needs p.mu.
func (p *primary) setState(state State) { p.status.State, p.stateSince = state, time.Now() }

// handle answers a request. The caller holds p.mu.
func (p *primary) handle(req *request, socket net.Conn) error {
	p.status.Hangs, p.status.Findings = p.hangs(), p.findings.get()
	isLate := req.Alone && req.Epoch <= p.status.Epoch
	switch {
	case req.Stop:
		p.status.Stopping = true
		p.stop()
	case req.onlyAsks():
	case p.status.State == Starting, isLate, req.Grow && p.status.State != Alone:
		return fmt.Errorf("the mirror is %s in epoch %d", p.status.State, p.status.Epoch)
	case req.Alone:
		p.goAlone(req.Epoch)
	case req.Grow:
		p.setState(Starting)
		p.grows <- struct{}{}
	case req.Probe:
		p.beginProbe()
	case req.Compare:
		return p.beginComparison()
	default:
		if _, err := p.addLink(req, socket, true); err != nil {
			return err
		}
		p.beginJoin()
	}
	return nil
}

// goAlone ends the join and its links, and only then releases the writes. The caller holds p.mu.
func (p *primary) goAlone(epoch uint64) {
	if p.endJoin != nil {
		p.endJoin(nil)
	}
	if p.endProbe != nil {
		p.endProbe()
	}
	for _, l := range p.links {
		l.Close()
	}
	p.links, p.endJoin, p.endProbe, p.current = map[Purpose]*link{}, nil, nil, nil
	p.status.Epoch, p.status.JoinStatus = epoch, JoinStatus{}
	p.setState(Alone)
	p.relay.toSink(p.life)
}
