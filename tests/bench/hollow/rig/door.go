package rig

import (
	"context"
	"net"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/frontdoor/httpproxy"
)

func doorSocket(dir string) string { return filepath.Join(dir, "doors", "socket", "door") }

// openDoor runs the probe's front door. It follows the daemon's plans, and gets no requests.
func openDoor(ctx context.Context, first order) (_ handler, err error) {
	cfg := httpproxy.Config{Log: errorLog}
	for _, l := range []*net.Listener{&cfg.HTTP, &cfg.HTTPS} {
		if *l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, err
		}
	}
	node := &httpproxy.Node{
		Socket: doorSocket(first.Config.Dir), Task: first.Join.Door, Log: errorLog,
		Open: func() (*httpproxy.Door, error) { return httpproxy.New(cfg), nil },
	}
	background(ctx, "front door", node.Serve)
	return onlyUsage, nil
}
