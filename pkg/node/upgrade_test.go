package node

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/tests/released"
	"github.com/orch-dev/orch/tests/stores"
)

// releasedStates are managers' states that earlier versions wrote: see tests/released/README.md.
var releasedStates = []struct {
	name   string
	unlock string // the manager's unlock key; empty: it has none
}{
	// The first format: another kind of log, nothing sealed.
	{name: "1753c63"},
	// Three nodes after some use: secrets, volumes, jobs, updates. The seal's key was
	// replaced, but the files are still sealed under the old one.
	{name: "71dcfa0"},
	// One node with autolock, after `orch cluster recover`.
	{name: "71dcfa0-locked", unlock: "orchkey1-dlf22iwlg353ndr6nyspwoghrfrvsb24gjd26fzefnpptlpjcuta"},
	// Format 3. Three nodes with host names, certificates, the web page, a sidecar, volumes and users.
	{name: "da97939"},
	// Format 4. Two nodes, and a route with an access rule.
	{name: "12b7936-format4"},
	// Format 5. Every kind of record, during a move of a volume, a removal of a stack and a rotation of the CA.
	{name: "12b7936"},
	// Format 6. Two nodes with backups, rules of the network, blocks and remembered calls.
	{name: "cb3ba01-format6"},
	// Format 7. The same with a mirror, and with all that 12b7936 has.
	{name: "cb3ba01"},
	// One node after `orch cluster restore --rehearse`.
	{name: "cb3ba01-rehearsal"},
	// Format 8. All that cb3ba01 has, named lists with their rules, and a second mirror with each kind of trouble.
	{name: "97ace29"},
	// Two nodes. `orch cluster reboot` has drained the worker.
	{name: "97ace29-reboot"},
	// One node after `orch cluster restore --rehearse`, with the record of a rewind.
	{name: "97ace29-rehearsal"},
	// Format 9. All that 97ace29 has, a store with a login for workers and a missing backup, and a database's home.
	{name: "f3650d3"},
	// As for 97ace29.
	{name: "f3650d3-reboot"},
	// An isolated rehearsal.
	{name: "f3650d3-rehearsal"},
	// Two nodes. The worker shuts down, and has stopped its first task.
	{name: "f3650d3-shutdown"},
	// The worker was removed as compromised, and the new CA waits for the admin.
	{name: "f3650d3-break-in"},
}

// TestUpgrade opens every release's state twice: as the release wrote it, and as this version
// then left it. Every object must keep its values.
func TestUpgrade(t *testing.T) {
	for _, release := range releasedStates {
		t.Run(release.name, func(t *testing.T) {
			dir, want := released.Unpack(t, "state-"+release.name), released.Objects(t, release.name)
			for _, start := range []string{"the first", "the next"} {
				t.Run(start, func(t *testing.T) {
					n := testNode(t, dir)
					replica := openReleased(t, n, release.unlock)
					got := replica.Snapshot()
					if diff := cmp.Diff(want, got, asStored); diff != "" {
						t.Errorf("the state (-released +now):\n%s", diff)
					}
					checkMember(t, n, got)
					change(t, replica, n.id.Get().Node)
					want = replica.Snapshot()
				})
			}
			nothingClear(t, dir, want.Cluster.WorkerToken)
		})
	}
}

// firstWithBackup is the index of the first of the releasedStates that has a backup.
const firstWithBackup = 3

// TestReleasedBackup reads the backups that releases have made of these states.
func TestReleasedBackup(t *testing.T) {
	for _, release := range releasedStates[firstWithBackup:] {
		name := release.name
		t.Run(name, func(t *testing.T) {
			f, err := os.Open(released.File(t, name+".backup"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			key, err := seal.ParseUnlockKey(released.Key(t, name))
			if err != nil {
				t.Fatal(err)
			}
			saved := store.New()
			if _, err := statefile.Read(f, key, rand.Reader, saved.Restore); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(released.Objects(t, name), saved.Snapshot(), asStored); diff != "" {
				t.Errorf("the state (-released +now):\n%s", diff)
			}
		})
	}
}

// TestReleasedStateInStore reads the states that releases have saved in stores.
func TestReleasedStateInStore(t *testing.T) {
	stores.Restic(t)
	for _, commit := range released.Recorded {
		t.Run(commit, func(t *testing.T) { testStateInStore(t, commit) })
	}
}

func testStateInStore(t *testing.T, commit string) {
	name := "store-" + commit
	saved, req := store.New(), &api.RestoreFromStoreRequest{Store: api.StoreLocation{Repository: released.Unpack(t, name)}}
	req.Key = released.Key(t, name)
	if _, err := backups.FetchState(t.Context(), backups.Config{RunDir: t.TempDir()}, req, rand.Reader, saved.Restore); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(released.Objects(t, commit+"-store"), saved.Snapshot(), asStored); diff != "" {
		t.Errorf("the state (-released +now):\n%s", diff)
	}
}

// asStored compares the objects of two snapshots.
var asStored = cmp.Options{
	cmpopts.IgnoreFields(api.Snapshot{}, "Index"), cmpopts.IgnoreUnexported(api.Snapshot{}),
	cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{}), cmpopts.EquateEmpty(),
}

// change writes something to the state.
func change(t *testing.T, replica *leader.Replica, node api.NodeID) {
	t.Helper()
	_, err := replica.CommitPlan(t.Context(), func(snap *api.Snapshot) ([]api.Change, error) {
		next := *snap.Nodes[node]
		next.Rebalance = !next.Rebalance
		return []api.Change{{Node: &next}}, nil
	})
	if err != nil {
		t.Error(err)
	}
}

// nothingClear checks that no file has a secret of the state in the clear.
func nothingClear(t *testing.T, dir, secret string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if strings.Contains(string(data), secret) {
			t.Errorf("%s has the state in the clear", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// openReleased starts Raft on a single manager's state, as the daemon does. unlock is the
// text of the unlock key, or empty.
func openReleased(t *testing.T, n *node, unlock string) *leader.Replica {
	t.Helper()
	var under seal.UnlockKey
	if unlock != "" {
		var err error
		if under, err = seal.ParseUnlockKey(unlock); err != nil {
			t.Fatal(err)
		}
	}
	keys, err := n.id.Unlock(under)
	if err != nil {
		t.Fatal(err)
	}
	id := n.id.Get()
	addr := netip.AddrPortFrom(id.Addr, n.ports(id.Self).API)
	layer := consensus.NewStreamLayer(net.TCPAddrFromAddrPort(addr), func(context.Context, string) (net.Conn, error) {
		return nil, errors.New("nobody else is there")
	})
	state := store.New()
	raft, err := consensus.New(consensus.Config{
		ID: id.Node, Dir: n.id.RaftDir(), Transport: layer, FSM: state, Keys: keys, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := raft.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	if err := n.id.DropOldKeys(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if _, _, err := raft.WaitLeader(ctx); err != nil {
		t.Fatal(err)
	}
	if err := raft.Barrier(ctx); err != nil {
		t.Fatal(err)
	}
	return &leader.Replica{Store: state, Raft: raft}
}

// checkMember checks that the manager is still a member: its identity fits the cluster's
// state, and the cluster's authority signs its certificate.
func checkMember(t *testing.T, n *node, snap *api.Snapshot) {
	t.Helper()
	id, c := n.id.Get(), snap.Cluster
	self := pki.Identity{Cluster: c.ID, Role: api.RoleManager, Node: id.Node}
	if id.ClusterID != c.ID || id.Credentials().Identity != self || id.Epoch != c.Epoch {
		t.Errorf("the node is %+v in epoch %d, its cluster %s in epoch %d", id.Credentials().Identity, id.Epoch, c.ID, c.Epoch)
	}
	if !slices.Equal(id.Managers, snap.ManagerAddrs()) {
		t.Errorf("the node knows the managers %v, its cluster has %v", id.Managers, snap.ManagerAddrs())
	}
	if diff := cmp.Diff(c.GossipRing(), id.GossipRing()); diff != "" {
		t.Errorf("gossip keys (-cluster +node):\n%s", diff)
	}
	if err := c.ValidateSettings(); err != nil {
		t.Error(err)
	}
	authority, err := pki.LoadAuthority(*c.Issuer())
	if err != nil {
		t.Fatal(err)
	}
	request, err := pki.Request(id.Key)
	if err != nil {
		t.Fatal(err)
	}
	then := id.Credentials().RenewAt() // the authority may have expired by today
	if _, err := authority.Issue(rand.Reader, request, self, c.CertificateLife, then); err != nil {
		t.Errorf("its authority signs no more: %v", err)
	}
	if c := (&certificate{base: n.base, self: id.Self}); c.due(snap, then.Add(-time.Hour)) {
		t.Errorf("its certificate is renewed again and again: it is taken for good for %v, where they are for %v", id.Credentials().Life(), c.CertificateLife)
	}
}
