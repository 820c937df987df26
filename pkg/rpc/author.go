package rpc

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// authorHeader passes on a request's api.Author. Only managers and the daemon's own process, which serves the
// web UI, may set it.
const authorHeader = "Orch-Author"

func setAuthor(ctx context.Context, header http.Header) {
	header.Del(authorHeader)
	if by := api.AuthorOf(ctx); by != (api.Author{}) {
		header.Set(authorHeader, url.Values{"user": {by.User}, "from": {by.From}}.Encode())
	}
}

func authorIn(header http.Header) api.Author {
	values, _ := url.ParseQuery(header.Get(authorHeader))
	return api.Author{User: values.Get("user"), From: values.Get("from")}
}

func withAuthor(r *http.Request, by api.Author) *http.Request {
	return r.WithContext(api.WithAuthor(r.Context(), by))
}

// remoteAuthor returns what the API port knows of a request's author. The name of a user is in the state.
func remoteAuthor(r *http.Request) api.Author {
	switch peerOf(r).Role {
	case api.RoleManager:
		return authorIn(r.Header)
	case api.RoleUser:
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		return api.Author{From: host}
	}
	return api.Author{}
}

// process is the peer of a connection to the local socket.
type process struct {
	pid     int
	account string
}

type processKey struct{}

// localAuthor returns the author of a request on the local socket, without the node's name.
func localAuthor(r *http.Request) api.Author {
	peer, _ := r.Context().Value(processKey{}).(process)
	if peer.pid == os.Getpid() && r.Header.Get(authorHeader) != "" {
		return authorIn(r.Header)
	}
	return api.Author{User: peer.account}
}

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
