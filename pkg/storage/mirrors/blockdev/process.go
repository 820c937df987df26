package blockdev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/detached"
	"github.com/orch-dev/orch/pkg/base/wait"
)

const maxMessage = 8 << 10

// process is what the primary's process and the second's have in common. It works in its run directory.
type process struct {
	Config
	lock  *os.File
	end   context.CancelCauseFunc
	pids  []int
	disk  disk
	marks *marks
	users sync.WaitGroup // the programs and goroutines that may change the image or the tokens

	mu     sync.Mutex        // for the rest
	links  map[Purpose]*link // of the epoch; nil when the process ends
	status Status
}

// fault is an error after which the copy should not be used if there is another.
type fault struct{ error }

// diskFault returns the fault for an error of the local disk. err may be nil.
func diskFault(err error) error {
	if err == nil {
		return nil
	}
	return fault{fmt.Errorf("its disk has failed: %w", err)}
}

// Run is the program of a copy's process. When ctx ends, it unmounts the volume, and ends too.
func Run(ctx context.Context, dir string) error {
	runtime.LockOSThread() // for protect
	if err := protect(); err != nil {
		return err
	}
	if err := os.Chdir(dir); err != nil {
		return err
	}
	cfg, err := readConfig(".")
	if err != nil {
		return err
	}
	p := &process{Config: cfg, links: map[Purpose]*link{}, status: Status{State: Starting, Epoch: cfg.Epoch, Marks: true}}
	pid, err := p.takeLocks()
	if err != nil {
		return fmt.Errorf("lock %s: %w", dir, err)
	}
	defer runtime.KeepAlive(pid)
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	p.end = end
	go wait.Poll(life, time.Second, func() bool { // QEMU would go on with a deleted file
		if err := unix.Access(imageName, unix.F_OK); errors.Is(err, unix.ENOENT) {
			end(errors.New("its image has been deleted"))
		}
		return false
	})
	if err = diskFault(p.openCopy()); err == nil {
		defer p.seal()
		go p.marks.keepTouching(life)
		err = p.work(ctx, life)
	}
	if errors.As(err, new(fault)) {
		err = errors.Join(err, os.WriteFile(faultFile, []byte(err.Error()), 0o600))
	}
	return err
}

func (p *process) openCopy() (err error) {
	if p.disk, err = openDisk(); err != nil {
		return err
	}
	if p.status.Size, err = p.disk.size(); err != nil {
		return err
	}
	p.marks, err = openMarks(p.disk)
	return err
}

func (p *process) work(ctx, life context.Context) error {
	switch {
	case p.MountPoint == "":
		return p.runSecond(ctx, life)
	case p.Check != "":
		return newPrimary(ctx, life, p).check()
	}
	return newPrimary(ctx, life, p).run(ctx)
}

// sealPatience limits the process's end on a disk that hangs.
const sealPatience = 2 * time.Second

// seal ends the programs, and then seals the marks. Marks without a seal are good too, as after a crash.
func (p *process) seal() {
	p.end(nil)
	p.mu.Lock()
	p.links = nil
	p.mu.Unlock()
	sealed := make(chan struct{})
	go func() {
		p.users.Wait()
		_ = p.marks.seal()
		close(sealed)
	}()
	select {
	case <-sealed:
	case <-time.After(sealPatience):
	}
}

// takeLocks sets p.lock, and returns the file of pidLock. Both must stay open.
func (p *process) takeLocks() (*os.File, error) {
	group, err := os.Create(groupLock)
	if err != nil {
		return nil, err
	}
	p.lock = group
	pid, err := os.Create(pidLock)
	if err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(pid.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		return nil, err
	}
	if err := unix.Flock(int(group.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, err
	}
	return pid, nil
}

// serve answers the daemon in the background. handle is called with p.mu held.
func (p *process) serve(handle func(req *request, socket net.Conn) error) error {
	listener, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: controlSocket})
	if err != nil {
		return err
	}
	go func() {
		for {
			conn, err := listener.AcceptUnix()
			if err != nil {
				p.end(err)
				return
			}
			go p.answer(conn, handle)
		}
	}()
	return nil
}

func (p *process) answer(conn *net.UnixConn, handle func(*request, net.Conn) error) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	req, socket, err := receive(conn)
	p.mu.Lock()
	if p.links == nil { // as if the process had ended already
		p.mu.Unlock()
		return
	}
	if err == nil {
		err = handle(req, socket)
	}
	status := p.status
	p.mu.Unlock()
	if err != nil {
		status.Refusal = err.Error()
		if socket != nil {
			socket.Close()
		}
	}
	data, _ := json.Marshal(status)
	_, _ = conn.Write(data) // the daemon may be gone
}

// receive reads a request, and the socket that may come with it. The caller gets that socket also with an error.
func receive(conn *net.UnixConn) (*request, net.Conn, error) {
	data := make([]byte, maxMessage)
	n, files, err := detached.Receive(conn, data, "link")
	if err != nil {
		return nil, nil, err
	}
	var socket net.Conn
	if files != nil { // addLink refuses a link without a socket
		defer files[0].Close()
		if socket, err = net.FileConn(files[0]); err != nil {
			return nil, nil, err
		}
	}
	req := &request{}
	err = json.Unmarshal(data[:n], req)
	return req, socket, err
}

// addLink takes a connection of the epoch's join. The caller holds p.mu.
func (p *process) addLink(req *request, socket net.Conn, isPrimary bool) (*link, error) {
	if req.Link != Resync && req.Link != Leg {
		return nil, fmt.Errorf("the mirror's process takes no link of the kind %q", req.Link)
	}
	isAwaited := req.Epoch == p.status.Epoch && p.links[req.Link] == nil
	if socket == nil || !isAwaited {
		return nil, fmt.Errorf("a link of epoch %d has come too late", req.Epoch)
	}
	l, err := newLink(socket, req.Key, p.Patience, isPrimary)
	if err != nil {
		return nil, err
	}
	p.links[req.Link] = l
	return l, nil
}
