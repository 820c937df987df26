package mirror

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"sync"
)

const (
	storageDaemon = "qemu-storage-daemon"
	qemuExport    = "v"
	quorumSocket  = "both"
)

// QEMU's block nodes. The last one of a daemon is exported at a socket with the node's name.
const (
	// Direct I/O keeps the image out of the page cache.
	imageNode = "driver=file,node-name=copy,cache.direct=on,filename=" + imageName
	// Only the job of fill.go reads from the quorum. The sink refuses reads, because the quorum repeats a failed read
	// there. It reports zeroes, so that the job skips the parts of the image that were never written.
	sinkNode = "driver=blkdebug,node-name=sink,inject-error.0.event=none,inject-error.0.iotype=read,image.driver=null-co,image.read-zeroes=on,image.size="
	// While the relay does not answer, requests wait for ever.
	legNode    = "driver=nbd,node-name=leg,export=" + qemuExport + ",reconnect-delay=4000000000,server.type=unix,server.path=" + string(Leg)
	quorumNode = "driver=quorum,node-name=" + quorumSocket + ",children.0=copy,children.1=leg,vote-threshold=2,read-pattern=fifo"
)

// startDaemon starts a storage daemon that exports the node top.
func (p *process) startDaemon(life context.Context, top string, nodes ...string) (*program, error) {
	args := []string{"--pidfile", top + ".pid", "--chardev", "socket,id=m,server=on,wait=off,path=" + top + ".qmp", "--monitor", "chardev=m"}
	for _, node := range nodes {
		args = append(args, "--blockdev", node)
	}
	return p.start(life, top+".pid", storageDaemon, append(args,
		"--nbd-server", "addr.type=unix,addr.path="+top, "--export", "type=nbd,id=e,writable=on,name="+qemuExport+",node-name="+top)...)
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
}

// dialMonitor connects to a daemon, which takes one connection at a time.
func dialMonitor(path string) (*monitor, error) {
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
			case next.Return != nil || next.Error != nil:
				m.replies <- next
			}
		}
	}()
	if _, err := m.call("qmp_capabilities", ""); err != nil {
		conn.Close()
		return nil, err
	}
	return m, nil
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
