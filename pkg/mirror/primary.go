package mirror

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/wait"
)

// stopPatience limits an unmount. After it, the volume ends as in a power cut.
const stopPatience = time.Minute

// primary is the process that has the volume mounted.
type primary struct {
	*process
	life    context.Context
	stop    context.CancelFunc
	monitor *monitor
	relay   relay
	endJoin context.CancelCauseFunc // nil: the epoch has no join
	filling sync.Mutex              // held by the join that has QEMU's job
}

func (p *primary) run(ctx, life context.Context) error {
	ctx, p.stop = context.WithCancel(ctx)
	defer p.stop()
	p.life = life
	if err := p.serve(p.handle); err != nil {
		return err
	}
	undo, err := p.mount()
	if err != nil {
		return fault{err}
	}
	lockMemory(p.pids)
	p.mu.Lock()
	p.status.State = Alone
	p.mu.Unlock()
	go p.watch(ctx)
	select {
	case <-life.Done():
		undo()
		return context.Cause(life)
	case <-ctx.Done():
	}
	// nbdfuse ends when the file system is flushed, and no container has it any more.
	go func() {
		undo() // waits for the writes too
		_ = unix.Unmount(p.MountPoint, unix.MNT_DETACH)
	}()
	wait.Sleep(life, stopPatience)
	if err := context.Cause(life); errors.As(err, new(fault)) {
		return err
	}
	return nil
}

// mount starts the programs, and mounts the volume. The caller calls undo before the device goes.
func (p *primary) mount() (undo func(), _ error) {
	image, err := os.Stat(imageName)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.startDaemon(p.life, "sink", fmt.Sprint(sinkNode, image.Size())), p.relay.start(p.life)); err != nil {
		return nil, err
	}
	if err := errors.Join(p.startDaemon(p.life, "both", imageNode, legNode, quorumNode), os.WriteFile(deviceFile, nil, 0o600)); err != nil {
		return nil, err
	}
	if p.monitor, err = dialMonitor("both.qmp", func(why string) { p.end(fault{errors.New("its disk has failed: " + why)}) }); err != nil {
		return nil, err
	}
	if err := p.start(p.life, "disk.pid", "nbdfuse", "-C", "1", "-P", "disk.pid", deviceFile, "nbd+unix:///v?socket=both"); err != nil {
		return nil, err
	}
	device, err := attachLoop(deviceFile)
	if err != nil {
		return nil, err
	}
	defer device.Close()
	var flags uintptr = unix.MS_SYNCHRONOUS
	if p.SelfFlush {
		flags = 0
	}
	// Without its name, nbdfuse's file lasts as long as the device, and `df` does not wait for it.
	if err := errors.Join(unix.Unmount(deviceFile, unix.MNT_DETACH), mountXFS(device.Name(), p.MountPoint, flags)); err != nil {
		return nil, err
	}
	_ = exec.Command("xfs_growfs", "-d", p.MountPoint).Run() // it fails if there is too little to add; Status has the size
	return boundWrites(device.Name()), nil
}

// watch notes how full the file system is, and ends the process if XFS has shut down.
func (p *primary) watch(ctx context.Context) {
	wait.Poll(ctx, time.Second, func() bool {
		var system unix.Statfs_t
		if err := errors.Join(unix.Stat(p.MountPoint, new(unix.Stat_t)), unix.Statfs(p.MountPoint, &system)); err != nil && ctx.Err() == nil {
			wait.Sleep(p.life, time.Second) // the end of a program or an error of the disk is the better reason
			p.end(fmt.Errorf("the file system has shut down: %w", err))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if ctx.Err() == nil {
			p.status.Total, p.status.Used = int64(system.Blocks)*system.Frsize, int64(system.Blocks-system.Bavail)*system.Frsize
		}
		return false
	})
}

// handle answers a request. The caller holds p.mu.
func (p *primary) handle(req *request, socket net.Conn) error {
	switch {
	case req.Stop:
		p.status.Stopping = true
		p.stop()
	case !req.Alone && req.Link == "":
	case p.status.State == Starting || req.Alone && req.Epoch <= p.status.Epoch:
		return fmt.Errorf("the mirror is %s in epoch %d", p.status.State, p.status.Epoch)
	case req.Alone:
		if p.endJoin != nil {
			p.endJoin(nil)
		}
		for _, l := range p.links {
			l.Close()
		}
		p.links, p.endJoin = map[Purpose]*link{}, nil
		p.status = Status{State: Alone, Epoch: req.Epoch, Stopping: p.status.Stopping, Used: p.status.Used, Total: p.status.Total}
		p.relay.toSink(p.life)
	default:
		if _, err := p.addLink(req, socket, true); err != nil || len(p.links) < 2 {
			return err
		}
		ctx, end := context.WithCancelCause(p.life)
		p.endJoin, p.status.State = end, Filling
		go p.join(ctx, end, req.Epoch, p.links[Fill], p.links[Leg])
	}
	return nil
}

// inEpoch calls change with p.mu held, unless the primary has gone on alone since.
func (p *primary) inEpoch(epoch uint64, change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status.Epoch == epoch {
		change()
	}
}

// join fills the second copy, and keeps it current until the link breaks or ctx ends.
func (p *primary) join(ctx context.Context, end context.CancelCauseFunc, epoch uint64, fill, leg *link) {
	context.AfterFunc(ctx, func() { // at once: QEMU's monitor may wait for the writes
		fill.Close()
		leg.Close()
		p.inEpoch(epoch, func() {
			if p.life.Err() == nil { // after an unmount, the second copy must stay current to take over
				p.status.WasFilled, p.status.State, p.status.Why = p.status.State == Mirrored, Broken, context.Cause(ctx).Error()
			}
		})
	})
	p.filling.Lock()
	defer p.filling.Unlock()
	defer fill.Close()
	defer p.monitor.clearFill(p.life)
	carrying, err := carryFill(ctx, fill)
	if err != nil {
		end(err)
		return
	}
	needed := context.AfterFunc(carrying, func() { end(context.Cause(carrying)) })
	if err = p.monitor.beginFill(); err == nil {
		err = p.monitor.awaitFill(ctx, "ready", func(percent int) { p.inEpoch(epoch, func() { p.status.Filled = percent }) })
	}
	if err == nil { // the job still carries each write, so none is lost in the change
		p.inEpoch(epoch, func() { p.relay.toPeer(ctx, end, leg) })
		err = p.monitor.finishFill(ctx)
	}
	if !needed() || err != nil {
		end(errors.Join(context.Cause(carrying), err))
		return
	}
	p.inEpoch(epoch, func() {
		if ctx.Err() == nil {
			p.status.State, p.status.Filled = Mirrored, 100
		}
	})
}

// carryFill carries QEMU's next connection to the socket of Fill. The returned context ends with that connection.
func carryFill(ctx context.Context, l *link) (context.Context, error) {
	_ = os.Remove(string(Fill))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: string(Fill)})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false) // the next join may have the name by then
	carrying, end := context.WithCancelCause(ctx)
	context.AfterFunc(carrying, func() { listener.Close() })
	go func() {
		qemu, err := listener.Accept()
		if err == nil {
			err = l.carry(carrying, qemu)
		}
		end(err)
	}()
	return carrying, nil
}
