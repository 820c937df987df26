package blockdev

import "context"

const (
	storageDaemon = "qemu-storage-daemon"
	qemuExport    = "v"
	quorumSocket  = "both"
)

// QEMU's block nodes. The last one of a daemon is exported at a socket with the node's name.
const (
	// Direct I/O keeps the image out of the page cache.
	imageNode = "driver=file,node-name=copy,cache.direct=on,filename=" + imageName
	// The sink refuses reads. The quorum gets none, but it would repeat a failed one there.
	sinkNode = "driver=blkdebug,node-name=sink,inject-error.0.event=none,inject-error.0.iotype=read,image.driver=null-co,image.size="
	// While the relay does not answer, requests wait for ever.
	legNode    = "driver=nbd,node-name=leg,export=" + qemuExport + ",reconnect-delay=4000000000,server.type=unix,server.path=" + string(Leg)
	quorumNode = "driver=quorum,node-name=" + quorumSocket + ",children.0=copy,children.1=leg,vote-threshold=2,read-pattern=fifo"
)

// startDaemon starts a storage daemon that exports the node top.
func (p *process) startDaemon(life context.Context, top string, nodes ...string) (*program, error) {
	args := []string{"--pidfile", top + ".pid"}
	for _, node := range nodes {
		args = append(args, "--blockdev", node)
	}
	return p.start(life, top+".pid", storageDaemon, append(args,
		"--nbd-server", "addr.type=unix,addr.path="+top, "--export", "type=nbd,id=e,writable=on,name="+qemuExport+",node-name="+top)...)
}
