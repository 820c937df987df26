package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// mirrorProcess is the data path of a copy, with the contract of pkg/storage/mirrors/blockdev. It outlives its daemon.
type mirrorProcess struct {
	*machine
	name   string
	own    *mirrorCopy
	status blockdev.Status
	links  map[blockdev.Purpose]string // the keys of the epoch's connections
	ended  bool
	fault  string

	// Only a primary has these.
	peer    *mirrorProcess // nil until the join begins
	waits   bool           // writes need the peer
	on      *volume        // nil: it is not mounted
	hidden  volume         // by the mount
	history *history
}

func (p *mirrorProcess) runs() bool { return p != nil && !p.ended }

func (p *mirrorProcess) String() string { return "the process of " + p.name + " on " + p.machine.name }

// end ends the process, if there is one. Tasks that have its volume get errors from then on.
func (p *mirrorProcess) end() {
	if p.runs() {
		p.happened("%v ends", p)
		p.ended = true
		p.unmount()
	}
}

func (p *mirrorProcess) unmount() {
	if p.on != nil {
		*p.on, p.on = p.hidden, nil
	}
}

// linked reports whether a request gets to the second copy now.
func (p *mirrorProcess) linked() bool {
	return p.status.State != blockdev.Broken && p.peer.runs() && p.reaches(p.machine, p.peer.machine)
}

// look notices a link that has been reset, or silent for too long.
func (p *mirrorProcess) look() {
	if !p.runs() || p.peer == nil || p.status.State == blockdev.Broken {
		return
	}
	since, down := p.wires.downSince[pairOf(p.machine, p.peer.machine)]
	if down && time.Since(since) >= blockdev.DefaultPatience.Silence || !down && !p.peer.runs() {
		p.breakLink()
	}
}

func (p *mirrorProcess) breakLink() {
	p.happened("%v loses its link", p)
	p.status.WasFilled, p.status.State, p.status.Why = p.status.State == blockdev.Mirrored, blockdev.Broken, "the link has ended"
}

// write adds a row, and reports whether that is acknowledged.
func (p *mirrorProcess) write() bool {
	if !p.runs() {
		return false
	}
	if p.waits && !p.linked() {
		p.own.unacknowledged++
		return false
	}
	p.own.content.newest, p.own.content.written = p.newRow(p.own.content.newest), true
	if p.waits {
		p.replicate()
	}
	p.acknowledged()
	return true
}

func (p *mirrorProcess) replicate() {
	from, to := p.own, p.peer.own
	to.content.newest, to.content.torn, to.content.written = from.content.newest, from.content.torn, from.content.written
	to.unacknowledged = from.unacknowledged
}

// join fills the second copy. From then on, writes wait for that copy.
func (p *mirrorProcess) join(epoch uint64) {
	goesOn := func() bool { return p.runs() && p.status.Epoch == epoch && p.status.State == blockdev.Filling }
	pause := func() bool {
		return p.sleep(p.ctx, p.dice.between("fill "+p.name, 50*time.Millisecond, passTime/2)) && goesOn()
	}
	if !p.sleep(p.ctx, time.Millisecond) || !goesOn() {
		return
	}
	if p.peer = p.mirrors.seconds[p.links[blockdev.Resync]]; p.peer == nil || p.peer != p.mirrors.seconds[p.links[blockdev.Leg]] {
		p.breakLink()
		return
	}
	for p.status.Filled < 100 {
		if !pause() {
			return
		}
		if p.linked() {
			p.status.Filled += 50
		}
	}
	p.happened("%v has filled the copy on %v", p, p.peer.machine)
	p.replicate()
	p.status.State, p.waits = blockdev.Mirrored, true
	p.status.ComparesItself = true
	shared := blockdev.Tokens{Held: blockdev.Token{Count: uint64(p.mirrors.connections), Random: 1}}
	p.own.tokens, p.peer.own.tokens = shared, shared
}

// compare takes time, and finds a difference only in a drill: the watcher of mirrors compares the copies itself.
func (p *mirrorProcess) compare(epoch uint64) {
	p.sleep(p.ctx, p.dice.between("compare "+p.name, 50*time.Millisecond, passTime))
	p.status.Comparing = false
	if !p.runs() || p.status.Epoch != epoch || !p.linked() {
		return
	}
	p.status.Findings.Compared = time.Now().UTC()
	if p.mirrors.differ {
		p.status.Findings.Differed.At = time.Now().UTC()
	}
}

// stop ends the process when no task has the volume and the last writes are done, or else after a minute.
func (p *mirrorProcess) stop() {
	p.sleep(p.ctx, p.dice.between("unmount "+p.name, 10*time.Millisecond, 200*time.Millisecond))
	p.unmount()
	done := func() bool { return len(p.engine.users(p.name)) == 0 && (!p.waits || p.linked()) }
	if p.within(time.Minute, func() bool { return p.ended || done() }) && p.runs() && p.waits {
		p.replicate()
	}
	p.end()
}

func (c copyClient) Start(_ context.Context, cfg blockdev.Config) error {
	return c.edit("start", 500*time.Millisecond, func(own *mirrorCopy) error {
		v := c.engine.volumes[path.Base(cfg.MountPoint)]
		switch {
		case own.process != nil:
			return fmt.Errorf("start the process of mirror %s: %w", c.name, os.ErrExist)
		case cfg.MountPoint != "" && (v == nil || own.content == nil):
			return fmt.Errorf("mount %s: %w", cfg.MountPoint, os.ErrNotExist)
		}
		p := &mirrorProcess{machine: c.machine, name: c.name, own: own, links: map[blockdev.Purpose]string{}}
		own.process, p.status = p, blockdev.Status{State: blockdev.Alone, Epoch: cfg.Epoch, Marks: true, Size: own.size}
		c.happened("%v starts in epoch %d, at %q", p, cfg.Epoch, cfg.MountPoint)
		if cfg.MountPoint == "" {
			c.dropContent(c.name, own)
			own.content = c.newDirectory()
			own.content.mirror, own.content.torn = own.note.ID, true
			return nil
		}
		p.status.Total, p.on, p.hidden = own.size, v, *v
		*v = volume{stack: v.stack, driver: v.driver, content: own.content, mount: p}
		p.mounted()
		return nil
	})
}

// request calls f with the copy's process.
func (c copyClient) request(f func(*mirrorProcess) error) error {
	defer c.enter()()
	switch p := c.get().process; {
	case c.dead():
		return errDead
	case !p.runs():
		return blockdev.ErrNoProcess
	default:
		p.look()
		return f(p)
	}
}

func (c copyClient) Status() (status blockdev.Status, err error) {
	err = c.request(func(p *mirrorProcess) error {
		status = p.status
		status.Used = min(p.mirrors.used, status.Total)
		return nil
	})
	return status, err
}

func (c copyClient) GoAlone(epoch uint64) error {
	return c.request(func(p *mirrorProcess) error {
		if epoch <= p.status.Epoch {
			return fmt.Errorf("the mirror is in epoch %d", p.status.Epoch)
		}
		c.happened("%v goes on alone in epoch %d", p, epoch)
		clear(p.links)
		p.peer, p.waits = nil, false
		p.status.State, p.status.Epoch, p.status.JoinStatus = blockdev.Alone, epoch, blockdev.JoinStatus{}
		return nil
	})
}

func (c copyClient) Link(epoch uint64, purpose blockdev.Purpose, _ *os.File, key []byte) error {
	return c.request(func(p *mirrorProcess) error {
		if epoch != p.status.Epoch || p.links[purpose] != "" {
			return fmt.Errorf("a link of epoch %d has come too late", epoch)
		}
		switch p.links[purpose] = string(key); {
		case p.history == nil:
			c.mirrors.seconds[string(key)] = p
		case len(p.links) == 2:
			p.status.State = blockdev.Filling
			c.spawn(func() { p.join(epoch) })
		}
		return nil
	})
}

func (c copyClient) Probe() error {
	return c.request(func(p *mirrorProcess) error {
		p.status.Probed = true
		return nil
	})
}

func (c copyClient) Grow() error {
	return c.request(func(p *mirrorProcess) error {
		if p.status.State != blockdev.Alone {
			return fmt.Errorf("the mirror is %s", p.status.State)
		}
		p.status.Size, p.status.Total = p.own.size, p.own.size
		return nil
	})
}

func (c copyClient) BeginComparison() error {
	return c.request(func(p *mirrorProcess) error {
		if p.status.State != blockdev.Mirrored {
			return fmt.Errorf("the mirror is %s", p.status.State)
		}
		if !p.status.Comparing {
			p.status.Comparing = true
			epoch := p.status.Epoch
			c.spawn(func() { p.compare(epoch) })
		}
		return nil
	})
}

func (c copyClient) Stop() error {
	return c.request(func(p *mirrorProcess) error {
		if !p.status.Stopping {
			p.status.Stopping = true
			c.spawn(p.stop)
		}
		return nil
	})
}

func (c copyClient) Fault() string {
	defer c.enter()()
	return cmp.Or(c.get().process, &mirrorProcess{}).fault
}

func (c copyClient) Clear(context.Context) error {
	defer c.enter()()
	if c.dead() {
		return errDead
	}
	c.get().clearProcess()
	return nil
}

func (own *mirrorCopy) clearProcess() {
	own.process.end()
	own.process = nil
}

func (c copyClient) Idle() bool {
	defer c.enter()()
	return c.get().process == nil
}

// mirrorConn is one end of a connection between two keepers.
type mirrorConn struct {
	net.Conn
	from *daemon
	to   *machine
	key  string
}

var errNoKeeper = errors.New("connection refused")

func (d *daemon) dialMirror(ctx context.Context, to *api.Node) (rpc.MirrorConn, error) {
	defer d.enter()()
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	m := d.machineOf(to.ID)
	switch {
	case m != nil && !d.await(ctx, &d.wires.changed, func() bool { return d.reaches(d.machine, m) }):
		return nil, errTimedOut
	case m == nil || d.dead() || !m.runs():
		return nil, errNoKeeper
	}
	d.mirrors.connections++
	near, far := net.Pipe()
	key, server, caller := fmt.Sprint(d.mirrors.connections), m.daemon, d.identity.Node
	d.spawn(func() {
		d.outside(func() { server.keeper.ServeMirror(server.ctx, caller, mirrorConn{far, server, d.machine, key}) })
		d.await(d.world.ctx, &d.wires.changed, func() bool { return d.reaches(d.machine, m) })
		far.Close()
	})
	return mirrorConn{near, d, m, key}, nil
}

func (c mirrorConn) Write(data []byte) (int, error) {
	d := c.from
	leave := d.enter()
	d.sleep(d.ctx, d.delay(d.machine, c.to, "visit "+c.key))
	passes := d.within(pingTime, func() bool { return d.reaches(d.machine, c.to) }) && !d.dead()
	leave()
	if !passes {
		return 0, errTimedOut
	}
	return c.Conn.Write(data)
}

// Detach returns no socket: the key tells the processes which connection they have.
func (c mirrorConn) Detach() (*os.File, []byte, error) { return nil, []byte(c.key), nil }
