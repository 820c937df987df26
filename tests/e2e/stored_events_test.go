package e2e

import (
	"context"
	cryptorand "crypto/rand"
	"net"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/rpc"
)

// writeEvents keeps the states that last only for a moment, and that would disturb the cluster of writeCluster.
func writeEvents(t *testing.T, commit, program string) {
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC, Nodes: 2, Managers: 1, Binary: program})
	c.run(t, "n1", "cluster", "update", "--lease", "2m")
	c.useShopImages(t)
	c.keepShutdown(t, commit)
	c.keepBreakIn(t, commit)
}

// keepShutdown keeps a state in which n2 shuts down, and has stopped its first task. A lab's machine has no systemd,
// so this ends the daemon, and makes its calls.
func (c *cluster) keepShutdown(t *testing.T, commit string) {
	t.Helper()
	c.deployStored(t, "halting")
	worker := c.mustServe(t, "halting_worker")[0]
	mustDo(t, c.KillDaemon(t.Context(), "n2"))
	for _, notice := range []reboot.Notice{{Kind: reboot.Announce}, {Kind: reboot.Halted, Task: worker.ID}} {
		notice.Node = worker.NodeID
		_, err := query(t.Context(), c, "n1", reboots.CallShutdown, &notice)
		mustDo(t, err)
	}
	c.awaitRecords(t, "halted tasks", "reboot window")
	c.keepState(t, commit+"-shutdown")
}

// keepBreakIn keeps a state in which n2 was removed as compromised, and the new CA waits for the admin.
func (c *cluster) keepBreakIn(t *testing.T, commit string) {
	t.Helper()
	req := &api.BreakInRequest{Nodes: []string{"n2"}, WasManager: new(true), AwaitAdmin: true}
	_, err := rpc.Do(t.Context(), c.newAdmin(t, "alice"), api.CallEndBreakIn, req)
	mustDo(t, err)
	c.keepState(t, commit+"-break-in")
}

// newAdmin adds a user, and returns that user's client.
func (c *cluster) newAdmin(t *testing.T, name string) *rpc.Client {
	t.Helper()
	key, err := pki.NewKey(cryptorand.Reader)
	mustDo(t, err)
	request, err := pki.Request(key)
	mustDo(t, err)
	access, err := query(t.Context(), c, "n1", api.CallAddUser, &api.AddUserRequest{Name: name, Role: api.UserAdmin, Request: request})
	mustDo(t, err)
	own, err := pki.NewCredentials(key, access.Certificate)
	mustDo(t, err)
	client := rpc.NewUserClient(own, access.Managers)
	t.Cleanup(client.Close)
	client.UseTunnel(func(ctx context.Context, addrs []string, secure rpc.Handshake) (net.Conn, error) {
		conn, err := c.Dial(ctx, lab.ClientName, "tcp", addrs[0])
		if err != nil {
			return nil, err
		}
		return secure(ctx, conn, addrs[0])
	})
	return client.Client
}
