package rpc

import (
	"context"
	"errors"
	"net"
	"os"
	"os/user"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// dialer makes connections that end when the peer's kernel acknowledges nothing for some
// seconds. Raft sends a follower one message at a time; after a partition, a lost message would
// otherwise delay the next one until TCP retransmits.
var dialer = net.Dialer{Control: func(_, _ string, socket syscall.RawConn) error {
	var refused error
	err := socket.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 3000) // milliseconds
	})
	return errors.Join(err, refused)
}}

// withProcess adds the peer to the context of a connection to the local socket, if the kernel names it.
func withProcess(ctx context.Context, conn net.Conn) context.Context {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return ctx
	}
	_ = raw.Control(func(fd uintptr) {
		if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			ctx = context.WithValue(ctx, processKey{}, process{int(peer.Pid), accountOf(peer)})
		}
	})
	return ctx
}

// noLogin is the login UID of a process outside of any login session.
const noLogin = "4294967295"

// accountOf returns the name or the number of a process's account. Under sudo, that is the account that logged in.
func accountOf(peer *unix.Ucred) string {
	uid := strconv.FormatUint(uint64(peer.Uid), 10)
	login, err := os.ReadFile("/proc/" + strconv.Itoa(int(peer.Pid)) + "/loginuid")
	if err == nil && peer.Uid == 0 && string(login) != noLogin {
		uid = string(login)
	}
	if account, err := user.LookupId(uid); err == nil {
		return account.Username
	}
	return uid
}
