package httpproxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// RunTask is the program of the front door's containers. It serves until ctx ends.
func RunTask(ctx context.Context, task api.TaskID) error {
	// Other processes of the node may have the same user. They must not read certificates' keys in
	// this one's memory.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("protect the memory: %w", err)
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	node := &Node{Socket: api.DoorSocket, Task: task, Log: log, Open: func() (*Door, error) { return openPorts(log) }}
	return node.Serve(ctx)
}

// openPorts opens the ports of a front door.
func openPorts(log *slog.Logger) (*Door, error) {
	cfg := Config{AccessLog: os.Stdout, Log: log}
	errs := make([]error, 0, len(api.DoorPorts))
	for _, p := range api.DoorPorts {
		addr := fmt.Sprintf(":%d", p.Target)
		var err error
		switch {
		case p.Protocol == api.UDP:
			cfg.QUIC, err = net.ListenPacket("udp", addr)
		case p.Published == 443:
			cfg.HTTPS, err = net.Listen("tcp", addr)
		default:
			cfg.HTTP, err = net.Listen("tcp", addr)
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("open the ports of the front door: %w", err)
	}
	return New(cfg), nil
}
