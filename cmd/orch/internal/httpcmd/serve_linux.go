package httpcmd

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/door"
)

// newServeCommand returns the command of the front door's containers.
func newServeCommand() *cobra.Command {
	node := &door.Node{Socket: api.DoorSocket}
	cmd := &cobra.Command{
		Use:    "serve",
		Short:  "Run a front door: a task of the service " + api.DoorServiceName,
		Hidden: true,
		Args:   cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// Other processes of the node may have the same user. They must not read certificates' keys in
			// this one's memory.
			if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
				return fmt.Errorf("protect the memory: %w", err)
			}
			node.Log = slog.New(slog.NewTextHandler(os.Stderr, nil))
			node.Open = func() (*door.Door, error) { return openDoor(node.Log) }
			return node.Serve(cmd.Context())
		},
	}
	cmd.Flags().StringVar((*string)(&node.Task), "task", "", "ID of this task")
	return cmd
}

// openDoor opens the ports of a front door.
func openDoor(log *slog.Logger) (*door.Door, error) {
	cfg := door.Config{AccessLog: os.Stdout, Log: log}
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
	return door.New(cfg), nil
}
