package control

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// elect makes a group's only manager its leader, without a wait for the election timeout. It sends Raft's TimeoutNow,
// as a departing leader would.
func (p *peer) elect(t *testing.T) {
	t.Helper()
	transport := raft.NewNetworkTransport(raftCaller{must(net.Listen("tcp", "127.0.0.1:0")), p.sec}, 0, patience, io.Discard)
	defer transport.Close()
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	if err := transport.TimeoutNow(raft.ServerID(p.node.ID), raft.ServerAddress(p.node.APIAddr()), req, &raft.TimeoutNowResponse{}); err != nil {
		t.Fatal(err)
	}
	must2(p.Replica.Raft.WaitLeader(deadline(t)))
}

// forgetLeader leaves a follower without a leader, as the end of its election timeout would.
func (p *peer) forgetLeader(t *testing.T) {
	t.Helper()
	if err := p.Replica.Raft.(*consensus.Node).Retime(api.DefaultElectionTimeout); err != nil {
		t.Fatal(err)
	}
}

// raftCaller is a raft.StreamLayer with the credentials of a manager.
type raftCaller struct {
	net.Listener
	sec *rpc.Security
}

func (c raftCaller) Dial(addr raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	return rpc.DialRaft(context.Background(), c.sec, string(addr))
}
