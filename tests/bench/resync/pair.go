package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// epoch is the only one of a pair.
const epoch = 1

// pair is the two copies of a mirror, without daemons.
type pair struct {
	primary, second *blockdev.Volume
	mountPoint      string
}

// newCopy returns a copy in a directory, whose process is a program of orch.
func newCopy(dir, program string) *blockdev.Volume {
	host := &blockdev.Host{
		StateDir: filepath.Join(dir, "state"), RunDir: filepath.Join(dir, "run"),
		Command: []string{program, "run-mirror"}, Patience: blockdev.DefaultPatience,
	}
	return host.Volume("volume")
}

func newPair(dir, program string) *pair {
	return &pair{
		primary: newCopy(filepath.Join(dir, "1"), program), second: newCopy(filepath.Join(dir, "2"), program),
		mountPoint: filepath.Join(dir, "mount"),
	}
}

// format gives a copy an empty file system.
func format(ctx context.Context, v *blockdev.Volume, size int64) error {
	if err := v.SetNote(api.MirrorCopy{ID: "bench", Epoch: epoch, Whole: true, Primary: true}); err != nil {
		return err
	}
	return v.Format(ctx, size)
}

// start mounts the primary's copy, and returns when the second one is filled.
func (p *pair) start(ctx context.Context, selfFlush bool) error {
	if err := os.Mkdir(p.mountPoint, 0o700); err != nil {
		return err
	}
	if err := p.primary.Start(ctx, blockdev.Config{Epoch: epoch, MountPoint: p.mountPoint, SelfFlush: selfFlush}); err != nil {
		return err
	}
	if err := p.awaitState(ctx, blockdev.Alone); err != nil {
		return err
	}
	if err := p.second.SetNote(api.MirrorCopy{ID: "bench", Epoch: epoch}); err != nil {
		return err
	}
	if err := p.second.Reserve(p.primary.Size()); err != nil {
		return err
	}
	if err := p.second.Start(ctx, blockdev.Config{Epoch: epoch}); err != nil {
		return err
	}
	for _, purpose := range []blockdev.Purpose{blockdev.Resync, blockdev.Leg} {
		if err := p.link(purpose); err != nil {
			return err
		}
	}
	return p.awaitState(ctx, blockdev.Mirrored)
}

// awaitState fails if the primary's process ends first, or its link breaks.
func (p *pair) awaitState(ctx context.Context, state blockdev.State) error {
	var status blockdev.Status
	var failure error
	err := await(ctx, fmt.Sprint("the primary is ", state), func() bool {
		status, failure = p.primary.Status()
		if status.State == blockdev.Broken {
			failure = errors.New(status.Why)
		}
		return failure != nil || status.State == state
	})
	if failure != nil {
		return fmt.Errorf("the mirror on %s: %w %s", p.mountPoint, failure, p.primary.Fault())
	}
	return err
}

// link connects the two processes over the loopback interface.
func (p *pair) link(purpose blockdev.Purpose) error {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	defer listener.Close()
	near, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		return err
	}
	defer near.Close()
	far, err := listener.AcceptTCP()
	if err != nil {
		return err
	}
	defer far.Close()
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	if err := handOver(p.second, purpose, far, key); err != nil {
		return err
	}
	return handOver(p.primary, purpose, near, key)
}

func handOver(v *blockdev.Volume, purpose blockdev.Purpose, conn *net.TCPConn, key []byte) error {
	socket, err := conn.File()
	if err != nil {
		return err
	}
	defer socket.Close()
	return v.Link(epoch, purpose, socket, key)
}

// stop ends both processes. The primary unmounts first, which also takes back the settings of its loop device.
func (p *pair) stop() error {
	ctx := context.Background()
	var err error
	if p.primary.Stop() == nil {
		err = await(ctx, "the primary has ended", func() bool {
			_, err := p.primary.Status()
			return err != nil
		})
	}
	// Both copies are cleared after any error, so that no process or mount stays.
	primaryErr := p.primary.Clear(ctx)
	secondErr := p.second.Clear(ctx)
	return errors.Join(err, primaryErr, secondErr)
}
