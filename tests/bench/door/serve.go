package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"

	"github.com/orch-dev/orch/pkg/frontdoor/httpproxy"
)

// serveCommand is the first argument of a process that is the front door. The other arguments are the
// node's socket, and the addresses for HTTP and HTTPS.
const serveCommand = "serve"

func startDoor(b *bench, c contender) (*exec.Cmd, error) {
	return b.node.door("/proc/self/exe", c), nil
}

// door returns the command for a front door that follows the node.
func (n *node) door(program string, c contender) *exec.Cmd {
	return exec.Command(program, serveCommand, n.socket, c.address(c.http), c.address(c.https))
}

// serve does what `orch http serve` does, at other addresses.
func serve(socket, http, https string) error {
	accessLog, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	front := httpproxy.Node{Socket: socket, Task: doorTask, Log: log, Open: func() (*httpproxy.Door, error) {
		cfg := httpproxy.Config{AccessLog: accessLog, Log: log}
		var err1, err2, err3 error
		cfg.HTTP, err1 = net.Listen("tcp", http)
		cfg.HTTPS, err2 = net.Listen("tcp", https)
		cfg.QUIC, err3 = net.ListenPacket("udp", https)
		return httpproxy.New(cfg), errors.Join(err1, err2, err3)
	}}
	return front.Serve(context.Background())
}
