package blockdev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// lingerTime is how long a second copy's process outlives its stop signal, unless the link ends first. If both machines
// shut down together, the primary still has to unmount the volume, and no leader is left to let it write alone.
const lingerTime = 15 * time.Second

// runSecond lets the primary write to the copy, until the link ends.
func (p *process) runSecond(ctx, life context.Context) error {
	if _, err := p.startDaemon(life, "copy", imageNode); err != nil {
		return err
	}
	p.lockMemory()
	p.status.State = Alone
	unlinked := time.AfterFunc(time.Minute, func() { p.end(errors.New("the primary has not connected")) })
	err := p.serve(func(req *request, socket net.Conn) error {
		if req.Link == "" {
			return nil
		}
		l, err := p.addLink(req, socket, false)
		if err != nil {
			return err
		}
		if req.Link == Leg {
			unlinked.Stop()
		}
		p.users.Go(func() { p.serveLink(life, req.Link, l) })
		return nil
	})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() {
		wait.Sleep(life, lingerTime)
		p.end(nil)
	})
	<-life.Done()
	if err := context.Cause(life); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// serveLink serves a connection of the primary. Only the end of the leg ends the process, and the primary knows why.
func (p *process) serveLink(life context.Context, purpose Purpose, l *link) {
	defer l.Close()
	context.AfterFunc(life, func() { l.Close() })
	switch purpose {
	case Leg:
		l.serve(life, "copy")
		p.end(nil)
	case Resync:
		(&second{peer: newPeer(l), disk: p.disk, size: p.status.Size, marks: p.marks}).serve()
	}
}

// second answers the calls of the primary.
type second struct {
	*peer
	disk   disk
	size   int64
	marks  *marks
	buffer []byte // the region of the last callSums, or the block of a callRead
}

// serve answers until the link ends, or a call fails.
func (s *second) serve() {
	var err error
	if s.buffer, err = newBuffer(regionSize); err != nil {
		return
	}
	defer func() { _ = unix.Munmap(s.buffer) }()
	defer setScanning(false)
	for {
		var c call
		if s.decoder.Decode(&c) != nil {
			return
		}
		a, failure := s.answer(c)
		if failure != nil {
			a = answer{Failure: failure.Error()}
		}
		_ = s.encoder.Encode(a) // Flush has the errors
		if c.Kind == callRead && failure == nil && a.Unreadable == 0 {
			_, _ = s.out.Write(s.buffer[:blockSize])
		}
		if s.out.Flush() != nil || failure != nil {
			return
		}
	}
}

func (s *second) answer(c call) (a answer, _ error) {
	switch c.Kind {
	case callBegin:
		return s.begin(c.Tokens)
	case callWritten:
		return answer{Regions: s.disk.written(s.size)}, nil
	case callSums:
		unreadable := s.disk.readRegion(c.Region, s.buffer)
		return answer{Sums: new(sumsOf(s.buffer)), Unreadable: unreadable, Scans: scans()}, nil
	case callPatch:
		return a, s.patch(c)
	case callRead:
		if _, err := s.disk.ReadAt(s.buffer[:blockSize], c.Offset); err != nil {
			a.Unreadable = 1
		}
		return a, nil
	case callRenew:
		return a, s.marks.setTokens(Tokens{Held: c.Token})
	case callFinish:
		return a, s.finish(c.Token)
	}
	return a, fmt.Errorf("unknown call %q", c.Kind)
}

// begin gives up a token that the primary does not share, because the primary's marks will not cover the changes.
func (s *second) begin(primary Tokens) (answer, error) {
	setScanning(true)
	if own := s.marks.tokens; own.Match(primary) {
		return answer{Tokens: own, Regions: s.marks.regions}, nil
	}
	err := s.marks.setTokens(s.marks.tokens.givenUp())
	return answer{Tokens: s.marks.tokens, Regions: s.disk.written(s.size)}, err
}

func (s *second) finish(token Token) error {
	setScanning(false)
	if err := s.disk.Sync(); err != nil {
		return err
	}
	if err := s.marks.setTokens(Tokens{Held: token}); err != nil {
		return err
	}
	return s.marks.unmark(s.marks.regions)
}

func (s *second) patch(c call) error {
	if c.Region < 0 || c.Region >= regionAt(s.size) {
		return fmt.Errorf("the image has no region %d", c.Region)
	}
	s.save(c.Region, c.Save)
	for from, to := range c.Zeroes.runs() {
		clear(s.buffer[from:to])
	}
	for from, to := range c.Data.runs() {
		if _, err := io.ReadFull(s.in, s.buffer[from:to]); err != nil {
			return err
		}
	}
	for from, to := range (c.Data | c.Zeroes).runs() {
		if _, err := s.disk.WriteAt(s.buffer[from:to], c.Region.offset()+int64(from)); err != nil {
			return err
		}
	}
	if c.Flush {
		return s.disk.Sync()
	}
	return nil
}

// DifferedDir is the directory of a copy with its bytes that a comparison has overwritten. Each file is named after
// the time and its offset in the image.
const DifferedDir = "differed"

// mostSaved is the maximum number of files in DifferedDir. Each file holds at most 1 MiB.
const mostSaved = 64

// save keeps pieces of the buffer as far as there is room. The copies must become equal in any case.
func (s *second) save(r region, pieces pieceSet) {
	dir := filepath.Join(s.disk.dir(), DifferedDir)
	for from, to := range pieces.runs() {
		if saved, _ := os.ReadDir(dir); len(saved) >= mostSaved {
			return
		}
		name := fmt.Sprint(time.Now().UTC().Format("20060102-150405-"), r.offset()+int64(from))
		if err := os.MkdirAll(dir, 0o700); err == nil {
			_ = atomicfile.Write(filepath.Join(dir, name), s.buffer[from:to], atomicfile.Options{Sync: true, SyncDir: true})
		}
	}
}
