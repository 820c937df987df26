//go:build !linux

package rpc

import (
	"context"
	"net"
)

// dialer needs no options: only the command line runs on these systems, and its pings find a dead peer.
var dialer net.Dialer

// withProcess adds nothing: only Linux names the peer.
func withProcess(ctx context.Context, _ net.Conn) context.Context { return ctx }
