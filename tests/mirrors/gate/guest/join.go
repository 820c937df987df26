package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// invitationPort is where an agent awaits the other machine's invitations.
const invitationPort = ":7000"

// beginsJoin is the first of a join's two connections.
const beginsJoin = blockdev.Resync

// invitation is the first message on a connection of a join. The answer is a refusal, which may be empty.
// Neither ends with a newline, so the reader leaves nothing behind for the mirror's process.
type invitation struct {
	Call wire.Call
	Link blockdev.Purpose
	Key  []byte
}

type refusal struct{ Why string }

func send[T invitation | refusal](conn net.Conn, message T) error {
	data, err := json.Marshal(message)
	if err != nil {
		return err
	}
	_, err = conn.Write(data)
	return err
}

// invite gives the processes of both copies their connections.
func (c localCopy) invite() error {
	for _, purpose := range []blockdev.Purpose{beginsJoin, blockdev.Leg} {
		if err := c.connect(purpose); err != nil {
			return fmt.Errorf("connection %s: %w", purpose, err)
		}
	}
	return nil
}

func (c localCopy) connect(purpose blockdev.Purpose) error {
	conn, err := net.Dial("tcp", c.call.Second+invitationPort)
	if err != nil {
		return err
	}
	defer conn.Close()
	inv := invitation{Call: c.call, Link: purpose, Key: make([]byte, 32)}
	_, _ = rand.Read(inv.Key) // never fails
	if err := send(conn, inv); err != nil {
		return err
	}
	var answer refusal
	if err := json.NewDecoder(conn).Decode(&answer); err != nil {
		return err
	}
	if answer.Why != "" {
		return errors.New(answer.Why)
	}
	return c.passToProcess(conn, inv)
}

func (c localCopy) passToProcess(conn net.Conn, inv invitation) error {
	socket, err := conn.(*net.TCPConn).File()
	if err != nil {
		return err
	}
	defer socket.Close()
	return c.Link(c.call.Epoch, inv.Link, socket, inv.Key)
}

// serveInvitations returns only with an error of the listener.
func serveInvitations(ctx context.Context, listener net.Listener) error {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			if err := accept(ctx, conn); err != nil {
				log.Print("accept an invitation: ", err) // the primary sees a broken link
			}
		}()
	}
}

func accept(ctx context.Context, conn net.Conn) error {
	var inv invitation
	if err := json.NewDecoder(conn).Decode(&inv); err != nil {
		return err
	}
	c := newLocalCopy(inv.Call)
	if inv.Link == beginsJoin {
		if err := c.beginJoin(ctx); err != nil {
			return send(conn, refusal{err.Error()})
		}
	}
	if err := send(conn, refusal{}); err != nil {
		return err
	}
	return c.passToProcess(conn, inv)
}

// beginJoin marks the copy as not whole, and starts its process.
func (c localCopy) beginJoin(ctx context.Context) error {
	if err := c.Clear(ctx); err != nil {
		return err
	}
	if err := c.setNote(api.MirrorCopy{}); err != nil {
		return err
	}
	if err := c.Reserve(wire.VolumeSize); err != nil {
		return err
	}
	return c.Start(ctx, blockdev.Config{Epoch: c.call.Epoch})
}
