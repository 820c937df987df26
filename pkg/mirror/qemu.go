package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/wait"
)

const storageDaemon = "qemu-storage-daemon"

// QEMU's block nodes. The last one of a daemon is exported at a socket with the node's name.
const (
	// Direct I/O keeps the image out of the page cache. Discards are ignored, so its blocks stay allocated.
	imageNode = "driver=file,node-name=copy,cache.direct=on,filename=" + imageName
	// The sink refuses reads, because the quorum repeats a failed read there. It reports zeroes, so that a join
	// skips the parts of the image that were never written.
	sinkNode = "driver=blkdebug,node-name=sink,inject-error.0.event=none,inject-error.0.iotype=read,image.driver=null-co,image.read-zeroes=on,image.size="
	// While the relay does not answer, requests wait for ever.
	legNode    = "driver=nbd,node-name=leg,export=v,reconnect-delay=4000000000,server.type=unix,server.path=" + string(Leg)
	quorumNode = "driver=quorum,node-name=both,children.0=copy,children.1=leg,vote-threshold=2,read-pattern=fifo"
)

// fillSpeed throttles a join, in bytes a second.
const fillSpeed = 40 << 20

// startDaemon starts a storage daemon that exports the node top.
func (p *process) startDaemon(life context.Context, top string, nodes ...string) error {
	args := []string{"--pidfile", top + ".pid", "--chardev", "socket,id=m,server=on,wait=off,path=" + top + ".qmp", "--monitor", "chardev=m"}
	for _, node := range nodes {
		args = append(args, "--blockdev", node)
	}
	return p.start(life, top+".pid", storageDaemon, append(args,
		"--nbd-server", "addr.type=unix,addr.path="+top, "--export", "type=nbd,id=e,name=v,writable=on,node-name="+top)...)
}

// monitor is a connection to QEMU's monitor (QMP).
type monitor struct {
	conn    net.Conn
	mu      sync.Mutex
	replies chan message
}

type message struct {
	Return json.RawMessage
	Error  *struct{ Desc string }
	Event  string
	Data   struct{ Error string }
}

// dialMonitor connects to a daemon. It calls failed if the quorum reports an error, which only the local disk can cause.
func dialMonitor(path string, failed func(why string)) (*monitor, error) {
	conn, err := net.Dial("unix", path)
	if err != nil {
		return nil, err
	}
	m := &monitor{conn: conn, replies: make(chan message)}
	go func() {
		defer close(m.replies)
		for in := json.NewDecoder(conn); ; {
			var next message
			switch err := in.Decode(&next); {
			case err != nil:
				return
			case next.Event == "QUORUM_REPORT_BAD":
				failed(next.Data.Error)
			case next.Return != nil || next.Error != nil:
				m.replies <- next
			}
		}
	}()
	_, err = m.call("qmp_capabilities", "")
	return m, err
}

// call runs a command. arguments are the members of a JSON object. It may wait for as long as writes wait.
func (m *monitor) call(command, arguments string) (json.RawMessage, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, _ = fmt.Fprintf(m.conn, `{"execute": %q, "arguments": {%s}}`, command, arguments) // after an error there is no reply
	switch reply, ok := <-m.replies; {
	case !ok:
		return nil, fmt.Errorf("%s: %s has ended", command, storageDaemon)
	case reply.Error != nil:
		return nil, fmt.Errorf("%s: %s", command, reply.Error.Desc)
	default:
		return reply.Return, nil
	}
}

// beginFill copies the image to the socket of Fill. Each write also goes there, and waits for it.
func (m *monitor) beginFill() error {
	_, err := m.call("blockdev-add", `"driver": "nbd", "node-name": "fill", "export": "v", "discard": "unmap", "server": {"type": "unix", "path": "`+string(Fill)+`"}`)
	if err == nil {
		_, err = m.call("blockdev-mirror", fmt.Sprint(`"job-id": "j", "device": "both", "target": "fill", "sync": "full", "copy-mode": "write-blocking", `,
			`"auto-dismiss": false, "buf-size": 1048576, "speed": `, fillSpeed))
	}
	return err
}

// awaitFill waits until the job has a status. It fails if the job does.
func (m *monitor) awaitFill(ctx context.Context, status string, progress func(percent int)) (err error) {
	wait.Poll(ctx, 20*time.Millisecond, func() bool {
		var jobs []struct {
			Status, Error string
			Offset, Len   int64
		}
		var reply json.RawMessage
		if reply, err = m.call("query-block-jobs", ""); err == nil {
			err = json.Unmarshal(reply, &jobs)
		}
		switch {
		case err != nil:
		case len(jobs) != 1:
			err = errors.New("the copying has ended")
		case jobs[0].Error != "":
			err = errors.New("the copying has failed: " + jobs[0].Error)
		case jobs[0].Status != status:
			progress(int(100 * jobs[0].Offset / max(jobs[0].Len, 1)))
			return false
		}
		return true
	})
	return errors.Join(err, context.Cause(ctx))
}

// finishFill ends a job that is ready. Without an error, the copy is equal and flushed.
func (m *monitor) finishFill(ctx context.Context) error {
	if _, err := m.call("block-job-cancel", `"device": "j"`); err != nil {
		return err
	}
	return m.awaitFill(ctx, "concluded", func(int) {})
}

// clearFill removes the job and its target, in whatever state they are.
func (m *monitor) clearFill(life context.Context) {
	_, _ = m.call("block-job-cancel", `"device": "j", "force": true`)
	_ = m.awaitFill(life, "concluded", func(int) {})
	_, _ = m.call("block-job-dismiss", `"id": "j"`)
	_, _ = m.call("blockdev-del", `"node-name": "fill"`)
}
