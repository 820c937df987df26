package rpc

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"os"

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

// remoteAuthor returns what the API port knows of a request's author. The name of a user is in the state.
func remoteAuthor(r *http.Request) api.Author {
	if peerOf(r).Role == api.RoleManager {
		return authorIn(r.Header)
	}
	return api.Author{From: hostOf(r.RemoteAddr)}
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

// WithPeerAuthor makes the account at the other end of a unix socket the author of the calls that are made with the
// context. It is the http.Server.ConnContext of another socket of the daemon.
func WithPeerAuthor(ctx context.Context, conn net.Conn) context.Context {
	peer, _ := withProcess(ctx, conn).Value(processKey{}).(process)
	return api.WithAuthor(ctx, api.Author{User: peer.account})
}
