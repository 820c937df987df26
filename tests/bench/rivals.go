package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/safchain/ethtool"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/bench/thread"
)

// rival is a fabric of the part "thread". Its workload on n2 is only a listener.
type rival struct {
	*fabric
	name     string
	listener thread.Listener
}

// rivals has the fabrics of the part "thread".
type rivals struct {
	today       *rival
	again       *rival // the same as today: their ratio shows the error of the method
	olderKernel *rival // today's programs, as they run before Linux 7.3
	swarm       *rival
	routing     *rival   // plain, through n1 both ways
	vxlan       *rival   // the kernel's
	least       *rival   // an eBPF overlay that only adds and removes the header
	earlier     []*rival // other programs under today's loader
	fabrics     []*fabric
}

// build creates the fabrics. files have the earlier programs. The caller must call close, also after an error.
func (all *rivals) build(ctx context.Context, files []string, bare bool) (err error) {
	add := func(name string, network ...step) (r *rival) {
		if err == nil {
			r, err = all.add(ctx, name, bare, network)
		}
		return r
	}
	all.today, all.again = add("orch", object{}.start), add("orch again", object{}.start)
	all.olderKernel = add("orch before Linux 7.3", object{KeepsMarks: true}.start)
	all.swarm = add("Swarm's mesh", overSwarmOverlay, publishedBySwarm)
	all.routing = add("plain routing", routed, bothWaysThroughN1)
	all.vxlan = add("the kernel's VXLAN", overVXLAN)
	all.least = add("the least eBPF overlay", underLeast)
	for _, file := range files {
		all.earlier = append(all.earlier, add(objectName(file), object{File: file}.start))
	}
	return err
}

func (all *rivals) add(ctx context.Context, name string, bare bool, network []step) (*rival, error) {
	f, err := newFabric(ctx, fmt.Sprint("rival", len(all.fabrics)), overlayMTU)
	all.fabrics = append(all.fabrics, f)
	if err == nil { // with a wider range, direct connections collide with those to the virtual IP: see bpf/orch.c
		err = setSysctls(f.netns(workloadHost(1)), "ipv4/ip_local_port_range=32768 60999")
	}
	for i := 1; i <= 2 && !bare && err == nil; i++ {
		err = f.engineRules(ctx, i)
	}
	for i := 0; i < len(network) && err == nil; i++ {
		err = network[i](ctx, f)
	}
	r := &rival{fabric: f, name: name}
	if err == nil {
		err = inNetns(f.netns(workloadHost(2)), func() (err error) {
			r.listener, err = thread.Listen(workload)
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	f.closers = append(f.closers, r.listener.Close)
	return r, nil
}

func (all *rivals) close() (err error) {
	for _, f := range all.fabrics {
		err = errors.Join(err, f.close())
	}
	return err
}

// start runs the programs on n1 and n2. No packet passes n3.
func (o object) start(_ context.Context, f *fabric) error {
	self, err := os.Executable()
	for i := 1; i <= 2 && err == nil; i++ {
		if err = inNetns(f.netns(workloadHost(i)), func() error { return netdev.SetTaskOffloads(uplink) }); err == nil {
			err = f.startNode(i, self, orchNodes{mode: dataplane.ModeTC, virtual: true, object: o})
		}
	}
	return err
}

func (r *rival) caller(way route) thread.Caller {
	enter := func() error {
		ns, err := os.Open(filepath.Join(netnsDir, r.netns(way.host)))
		if err != nil {
			return err
		}
		defer ns.Close()
		return unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET)
	}
	return thread.Caller{Enter: enter, From: func(int) netip.Addr { return way.from }, To: way.to, Server: r.listener}
}

// A stream is sent in chunks. A sample takes about a millisecond.
const (
	chunk       = 256 << 10
	streamSteps = 2
)

// direction is thread.Connection.Upload or Download.
type direction func(thread.Connection, []byte) error

// stream returns the work of sending a chunk, on a connection that is past its slow start.
func (r *rival) stream(way route, send direction) (thread.Work, error) {
	const warmUp = 64 // steps
	c := r.caller(way)
	if err := c.Enter(); err != nil {
		return thread.Work{}, err
	}
	conn, err := r.listener.Connect(way.from, c.To, thread.Patience)
	if err != nil {
		return thread.Work{}, err
	}
	r.closers = append(r.closers, conn.Close)
	err = conn.UseCongestionControl(streamControl)
	for i := 0; i < warmUp && err == nil; i++ {
		err = send(conn, chunkBuffer)
	}
	return thread.Work{Enter: c.Enter, Step: func() error { return send(conn, chunkBuffer) }}, err
}

// chunkBuffer serves all fabrics, so that none has a better place in the CPU's cache.
var chunkBuffer = make([]byte, chunk)

// withoutTunnelOffload makes the nodes' kernels segment every buffer with tunnel marks. The cards still take plain TCP whole.
func (r *rival) withoutTunnelOffload() error {
	off := map[string]bool{"tx-udp_tnl-segmentation": false, "tx-udp_tnl-csum-segmentation": false}
	return errors.Join(r.setOffloads(nodeHost(1), uplink, off), r.setOffloads(nodeHost(2), uplink, off))
}

// withFreeSegmentation makes the switch pass whole buffers to the client, as if a card did that work.
func (r *rival) withFreeSegmentation() error {
	return r.setOffloads(switchHost, clientHost, map[string]bool{"tx-tcp-segmentation": true, "tx-tcp-mangleid-segmentation": true})
}

func (f *fabric) setOffloads(host, device string, offloads map[string]bool) error {
	return inNetns(f.netns(host), func() error {
		tool, err := ethtool.NewEthtool()
		if err == nil {
			defer tool.Close()
			err = tool.Change(device, offloads)
		}
		if err != nil {
			return fmt.Errorf("set the offloads of %s on %s: %w", device, host, err)
		}
		return nil
	})
}
