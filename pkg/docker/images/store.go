// Package images finds and pulls the images of a Docker Engine, and copies them from and to other engines.
// Images belong to the machine, not to a node of a cluster. An image has one ID on all engines: see ids.go.
package images

import (
	"context"
	"net"
	"sync"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/keyed"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// Store has the images of one engine. Its methods are safe for concurrent use.
type Store struct {
	engine *dockerd.Connection
	dir    string // holds partial images during a copy

	exports  exports
	pulls    pulls
	incoming keyed.Mutex // held while a layer is received, by its digest
	naming   sync.Mutex  // held while the names of all images are recorded
	claiming sync.Mutex  // held while a claim is changed
}

// Open returns the images of the engine at host, without connecting to it. Empty host: DOCKER_HOST, or the
// default socket. dir may be empty if no image is copied.
func Open(host, dir string) (*Store, error) {
	engine, err := dockerd.Connect(host)
	return storeIn(engine, dir), err
}

// OpenThrough is Open for an engine on another machine, which dial connects to.
func OpenThrough(dial func(context.Context) (net.Conn, error), dir string) (*Store, error) {
	engine, err := dockerd.Through(dial)
	return storeIn(engine, dir), err
}

func storeIn(engine *dockerd.Connection, dir string) *Store {
	i := &Store{engine: engine, dir: dir}
	i.exports = exports{unpack: i.unpackImage, ByID: make(map[string]*export)}
	return i
}

// DialEngine opens a bare connection to the engine's API.
func (i *Store) DialEngine(ctx context.Context) (net.Conn, error) {
	conn, err := i.cli().Dialer()(ctx)
	return conn, dockerd.Wrap("connect to the Docker Engine", err)
}

// Platform returns the platform of the engine's own machine.
func (i *Store) Platform(ctx context.Context) (api.Platform, error) {
	version, err := i.cli().ServerVersion(ctx, client.ServerVersionOptions{})
	return api.Platform{OS: version.Os, Arch: version.Arch}, dockerd.ForUsers(err)
}

// Connection returns the store's connection to the engine, which tasks and builds share.
func (i *Store) Connection() *dockerd.Connection { return i.engine }

// Close closes idle connections to the engine.
func (i *Store) Close() error { return i.engine.Close() }

func (i *Store) cli() *client.Client { return i.engine.Client() }
