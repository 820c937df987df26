package faults

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	diskSize  = 1 << 30
	blockSize = 4096
)

// NBD's commands.
const (
	nbdRead  = 0
	nbdWrite = 1
	nbdFlush = 3
)

type block = [blockSize]byte

// disk is a disk with a volatile cache, as an NBD server. It is mounted through nbdfuse and a loop device.
type disk struct {
	dir  string
	fuse *exec.Cmd

	mu            sync.Mutex
	stored, cache map[uint64]*block
	cuts          int                       // a connection from before the last power cut gets only errors
	fails         func(command uint16) bool // nil: none does
	ignoreFlushes bool
	unreadable    map[uint64]bool // bad sectors, until they are overwritten
}

func (d *disk) mountPoint() string { return filepath.Join(d.dir, "state") }

func (d *disk) change(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// cutPower empties the cache. Each block of it has reached the disk with the given chance.
func (d *disk) cutPower(chance float64) {
	d.change(func() {
		for n, b := range d.cache {
			if rand.Float64() < chance {
				d.stored[n] = b
			}
		}
		clear(d.cache)
		d.cuts++
	})
}

// spoil makes each block with a content unreadable, and counts them.
func (d *disk) spoil(content *block) (spoiled int) {
	d.change(func() {
		d.unreadable = map[uint64]bool{}
		for n, b := range d.stored {
			if *b == *content {
				d.unreadable[n] = true
			}
		}
		spoiled = len(d.unreadable)
	})
	return spoiled
}

func (d *disk) badSectors() (n int) {
	d.change(func() { n = len(d.unreadable) })
	return n
}

// snapshot returns a function that takes the disk back to what it has flushed now. The machine must be off for that.
func (d *disk) snapshot() (restore func()) {
	var stored map[uint64]*block
	d.change(func() { stored = maps.Clone(d.stored) })
	return func() { d.change(func() { d.stored = stored }) }
}

// serve speaks NBD with the old handshake, which has no options.
func (d *disk) serve(conn net.Conn, cuts int) {
	defer conn.Close()
	const hasFlags, canFlush = 1, 4
	be, in := binary.BigEndian, bufio.NewReader(conn)
	hello := be.AppendUint32(be.AppendUint64(be.AppendUint64([]byte("NBDMAGIC"), 0x420281861253), diskSize), hasFlags|canFlush)
	conn.Write(append(hello, make([]byte, 124)...))
	var buffer []byte
	for header := make([]byte, 28); ; {
		if _, err := io.ReadFull(in, header); err != nil {
			return
		}
		command, offset, length := be.Uint16(header[6:]), be.Uint64(header[16:]), int(be.Uint32(header[24:]))
		if len(buffer) < 16+length {
			buffer = make([]byte, 16+length)
		}
		reply, data := buffer[:16], buffer[16:16+length]
		if command == nbdWrite {
			if _, err := io.ReadFull(in, data); err != nil {
				return
			}
		}
		errno := d.do(cuts, command, offset, data)
		be.PutUint32(reply, 0x67446698)
		be.PutUint32(reply[4:], uint32(errno))
		copy(reply[8:], header[8:16])
		if command == nbdRead && errno == 0 {
			reply = buffer[:16+length]
		}
		conn.Write(reply)
	}
}

func (d *disk) do(cuts int, command uint16, offset uint64, data []byte) unix.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	if cuts != d.cuts || d.fails != nil && d.fails(command) {
		return unix.EIO
	}
	if command == nbdFlush && !d.ignoreFlushes {
		for n, b := range d.cache {
			if d.stored[n] = b; *b == (block{}) {
				delete(d.stored, n)
			}
		}
		d.cache = map[uint64]*block{}
	}
	for len(data) > 0 {
		n, done := offset/blockSize, 0
		var b block
		if old := d.cache[n]; old != nil {
			b = *old
		} else if old := d.stored[n]; old != nil {
			b = *old
		}
		if command == nbdWrite {
			done = copy(b[offset%blockSize:], data)
			d.cache[n] = new(b)
			delete(d.unreadable, n)
		} else if d.unreadable[n] {
			return unix.EIO
		} else {
			done = copy(data, b[offset%blockSize:])
		}
		data, offset = data[done:], offset+uint64(done)
	}
	return 0
}

// emptyFileSystem returns the blocks of a new disk. Disks can share them, because a write replaces a block.
var emptyFileSystem = sync.OnceValues(func() (map[uint64]*block, error) {
	f, err := os.CreateTemp(os.Getenv(scratchVariable), "")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := errors.Join(f.Truncate(diskSize), run("", "mkfs.xfs", "-q", "-s", "size=4096", f.Name())); err != nil {
		return nil, err
	}
	blocks, in := map[uint64]*block{}, bufio.NewReaderSize(f, 1<<20)
	var b block
	for n := range uint64(diskSize / blockSize) {
		if _, err := io.ReadFull(in, b[:]); err != nil {
			return nil, err
		} else if b != (block{}) {
			blocks[n] = new(b)
		}
	}
	return blocks, nil
})

// mount mounts the disk's file system.
func (d *disk) mount() error {
	socket, file, ready := filepath.Join(d.dir, "nbd"), filepath.Join(d.dir, "disk"), filepath.Join(d.dir, "disk.pid")
	cuts := d.cuts
	if d.stored == nil {
		blocks, err := emptyFileSystem()
		if err != nil {
			return err
		}
		d.stored, d.cache = maps.Clone(blocks), map[uint64]*block{}
	}
	os.Remove(ready)
	if err := errors.Join(os.MkdirAll(d.mountPoint(), 0o755), os.WriteFile(file, nil, 0o600)); err != nil {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			d.serve(conn, cuts)
		}
	}()
	d.fuse = exec.Command("nbdfuse", "-C", "1", "-P", ready, file, "--unix", socket)
	if err := d.fuse.Start(); err != nil {
		return err
	}
	if !eventually(func() bool { return unix.Access(ready, unix.F_OK) == nil }) {
		return errors.New("nbdfuse has not started")
	}
	defer unix.Unmount(file, unix.MNT_DETACH)
	device, err := attachLoop(file)
	if err != nil {
		return err
	}
	defer device.Close()
	return os.NewSyscallError("mount "+d.mountPoint(), unix.Mount(device.Name(), d.mountPoint(), "xfs", 0, "nouuid"))
}

// unmount follows cutPower, so it writes nothing.
func (d *disk) unmount() {
	unix.Unmount(d.mountPoint(), unix.MNT_DETACH)
	if d.fuse != nil && d.fuse.Process != nil {
		d.fuse.Process.Kill()
		d.fuse.Wait()
	}
	d.fuse = nil
}

// works reports whether the file system still takes writes. XFS shuts down after an error in its log.
func (d *disk) works() bool {
	f, err := os.Create(filepath.Join(d.mountPoint(), "probe"))
	if err == nil {
		_, err = f.WriteString("probe")
		err = errors.Join(err, f.Sync(), f.Close())
	}
	return err == nil
}

// attachLoop returns a loop device that the kernel removes when it is neither open nor mounted.
func attachLoop(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	file.Stat() // FUSE learns the size from this
	config := &unix.LoopConfig{Fd: uint32(file.Fd()), Size: blockSize, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}}
	var device *os.File
	eventually(func() bool { // another program may take the free device first
		var number int
		if number, err = unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE); err == nil {
			device, err = os.OpenFile("/dev/loop"+strconv.Itoa(number), os.O_RDWR, 0)
		}
		if err == nil {
			if err = unix.IoctlLoopConfigure(int(device.Fd()), config); err != nil {
				device.Close()
			}
		}
		return err == nil
	})
	return device, err
}

// patience limits each wait. Only a failing test uses it up.
const patience = 2 * time.Minute

func eventually(done func() bool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return wait.Poll(ctx, 10*time.Millisecond, done)
}
