package e2e

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/tests/pebble"
)

const breakInHost = "app.example.com" // of testdata/break_in.yaml

// breakIn is a cluster whose leader is compromised.
type breakIn struct {
	*archive
	lost      string   // the compromised node
	left      []string // the other nodes, the managers first
	home      string   // of the users' computer
	authority *pebble.Server
}

// TestBreakIn ends a break-in on the leader, which is up. The intruder has a copy of the node's directory, and open connections.
func TestBreakIn(t *testing.T) {
	t.Parallel()
	needMirrors(t)
	b := newBreakIn(t)
	stolen := b.copyDisk(t, b.lost)
	certificate := b.shownCertificate(t, b.left[0], breakInHost, b.authority.Issuer)
	in, certificates := b.intruderWith(t, stolen)
	in.getsIn()
	issuers := in.keepRenewing(certificates...)
	serving := b.mustServe(t, "break_in_web")
	load, began := b.startLoad(t, b.left, probePort), time.Now()
	if leader := b.leader(t, b.left[0]); leader != b.lost {
		t.Fatalf("the leader has changed from %s to %s", b.lost, leader)
	}

	out := b.as(t, "ada", "node", "rm", "--compromised", "--yes", b.lost)
	t.Logf("the command has taken %.1f s:\n%s", time.Since(began).Seconds(), out)
	in.isLockedOut()
	if diff := cmp.Diff(map[string]bool{stolen.state.Cluster.Authority.ID(): true}, issuers()); diff != "" {
		t.Errorf("the CAs that have signed for the intruder (-want +got):\n%s", diff)
	}
	b.awaitNoLink(t, b.lost, b.left...)
	load.goOn(t)
	load.end()
	load.noFailures(t, "while the break-in is ended", began)

	says(t, out, []string{"It has been a manager", "the cluster's CA", "the ACME account", breakInHost, "break_in_lone", "- bob\n", "1 signed in by ada"})
	saysNot(t, out, "break_in_mirror", "- ada\n", "do not answer")
	now, err := b.serving(t.Context(), b.left[0], "break_in_web")
	if diff := cmp.Diff(containerIDs(serving), containerIDs(now)); err != nil || diff != "" {
		t.Errorf("the other nodes' containers (-before +after): %v\n%s", err, diff)
	}
	t.Run("users", b.testUsers)
	t.Run("certificate", func(t *testing.T) { b.testCertificate(t, certificate) })
	t.Run("volumes", b.testVolumes)
	t.Run("new secrets", b.testNewSecrets)
	t.Run("repeated", b.testRepeated)
	t.Run("removed node", b.testRemovedNode)
}

// breakInAddress is a floating address that the compromised node holds.
var breakInAddress = netip.MustParseAddr("10.201.0.201")

// newBreakIn gives the leader a plain volume, a mirror's primary and a floating address. The admin ada calls it first.
func newBreakIn(t *testing.T) *breakIn {
	c := newCluster(t, lab.Options{Nodes: 4, Managers: 3, Datapath: lab.DatapathTC})
	b := &breakIn{archive: &archive{desk: &desk{cluster: c}}, lost: c.leader(t, "n1"), home: t.TempDir()}
	b.left = c.names(b.lost)
	b.authority = c.startAuthority(t, breakInHost, b.left[0])
	roots := filepath.Join(t.TempDir(), "roots.pem")
	mustDo(t, os.WriteFile(roots, b.authority.Roots, 0o600))
	c.run(t, "n1", "cluster", "update", "--ui", "--http-authority", b.authority.Directory, "--http-authority-roots", roots)
	c.label(t, b.lost, "lost", "lone", "mirror")
	c.deployCopies(t, "break_in", 1)
	c.label(t, "n4", "mirror", "lone")
	c.deployCopies(t, "break_in", 2)
	for _, user := range []string{"ada", "bob"} {
		file := filepath.Join(b.home, user+".orch")
		c.run(t, "n1", "user", "add", user, "--role", "admin", "--output", file)
		b.as(t, "", "context", "create", user, "--from", file, "--manager", c.find(b.lost).Addr.String())
		b.as(t, user, "node", "ls")
	}
	c.run(t, "n1", "address", "add", breakInAddress.String())
	c.moveAddress(t, breakInAddress, b.lost)
	c.awaitStates(t, "n1", "break_in_mirror", map[string]api.CopyState{b.lost: api.CopyCurrent, "n4": api.CopyMirror})
	c.hasLink(t, "n4", b.lost)
	await(t, patience, "a certificate of the ACME authority", func() error {
		_, err := fetch(trusting(t, b.authority.Issuer, b.outside().dialing(b.addr(b.left[0], 443))), "https://"+breakInHost+"/whoami")
		return err
	})
	return b
}

// deployCopies deploys a stack with the variable COPIES. The node of a plain volume becomes the mirror's primary.
func (c *cluster) deployCopies(t *testing.T, stack string, copies int) {
	t.Helper()
	t.Cleanup(c.Setenv("COPIES", strconv.Itoa(copies)))
	c.deploy(t, stack, "v1")
}

// label gives a node labels with the value true.
func (c *cluster) label(t *testing.T, node string, names ...string) {
	t.Helper()
	args := []string{"node", "update", node}
	for _, name := range names {
		args = append(args, "--label-add", name+"=true")
	}
	c.run(t, "n1", args...)
}

// fromComputer runs a command on a computer outside the cluster, in its home directory. env has KEY=VALUE.
func (c *cluster) fromComputer(t *testing.T, home string, env []string, args ...string) (string, error) {
	t.Helper()
	command := slices.Concat([]string{"env", "-C", home, "-u", "ORCH_HOST", "HOME=" + home}, env, []string{c.orch}, args)
	out, err := c.Exec(t.Context(), lab.ClientName, command...)
	return string(out), err
}

// as runs a command with a user's context, or without a context. The command must succeed.
func (b *breakIn) as(t *testing.T, user string, args ...string) string {
	t.Helper()
	if user != "" {
		args = append([]string{"--context", user}, args...)
	}
	out, err := b.fromComputer(t, b.home, nil, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// intruderWith returns an intruder with all secrets of a manager's copy, and the certificates among them.
func (b *breakIn) intruderWith(t *testing.T, disk diskCopy) (in *intruder, certificates []*pki.Credentials) {
	in = b.newIntruder(t, disk.state, b.lost)
	ada := disk.state.Cluster.Users[0]
	for who, own := range map[string]*pki.Credentials{
		"the node's key":                    disk.Credentials(),
		"a certificate in a manager's name": disk.sign(t, api.RoleManager, in.managers()[0].ID),
		"a certificate in the admin's name": disk.sign(t, api.RoleUser, ada.ID),
	} {
		in.addCertificate(who, own)
		certificates = append(certificates, own)
	}
	in.addStateStream(disk.Credentials())
	in.addGossipKey(disk.GossipKey)
	in.addJoinSecrets(disk.state.Cluster)
	in.addACMEAccount(disk.state, b.authority)
	in.addSignIn(b.as(t, "ada", "ui", "--link"))
	return in, certificates
}

func (b *breakIn) testUsers(t *testing.T) {
	saysNot(t, b.as(t, "ada", "node", "ls"), " "+b.lost+" ") // the spaces keep the name from matching a part of an ID
	// The context of bob leads to the removed node first, and then only to a manager that is left.
	for _, node := range []string{b.lost, b.left[0]} {
		b.as(t, "", "context", "update", "bob", "--manager", b.find(node).Addr.String())
		_, err := b.fromComputer(t, b.home, nil, "--context", "bob", "node", "ls")
		says(t, fmt.Sprint(err), []string{"`orch user renew`"})
		saysNot(t, fmt.Sprint(err), "orch leave")
	}
	b.as(t, "ada", "user", "renew", "bob", "--output", "renewed.orch")
	if out, err := b.fromComputer(t, b.home, []string{"ORCH_ACCESS=renewed.orch"}, "node", "ls"); err != nil {
		t.Errorf("with the new access file: %v\n%s", err, out)
	}
}

func (b *breakIn) testCertificate(t *testing.T, old string) {
	client, address := trusting(t, b.authority.Roots, b.outside().dial), strings.TrimSuffix(b.authority.Directory, pebble.Directory)
	if revoked, err := get[bool](client, address+"/revoked?"+old); !revoked || err != nil {
		t.Errorf("the old certificate: revoked is %v, %v", revoked, err)
	}
	for _, node := range b.left {
		shown := b.shownCertificate(t, node, breakInHost, b.authority.Issuer)
		if revoked, err := get[bool](client, address+"/revoked?"+shown); revoked || err != nil {
			t.Errorf("the certificate at %s: revoked is %v, %v", node, revoked, err)
		}
	}
}

// The mirror fails over. The plain volume's task waits, although another node meets its constraints.
func (b *breakIn) testVolumes(t *testing.T) {
	asked := b.left[0]
	await(t, patience, "the mirror's task serves on n4", func() error {
		tasks, err := b.serving(t.Context(), asked, "break_in_mirror")
		if err == nil && !slices.Equal(nodesOf(tasks), []string{"n4"}) {
			err = fmt.Errorf("it is on %v", nodesOf(tasks))
		}
		return err
	})
	b.awaitStates(t, asked, "break_in_lone", map[string]api.CopyState{b.lost: api.CopyLost})
	if tasks, err := b.serving(t.Context(), asked, "break_in_lone"); err != nil || len(tasks) > 0 {
		t.Errorf("the task of the lost volume serves on %v: %v", nodesOf(tasks), err)
	}
	why := b.run(t, asked, "why", "break_in_lone")
	says(t, why, []string{"that node was compromised"})
	saysNot(t, why, "bring that node back")
}

// The same attempts succeed with the copy of a remaining manager. So the refusals were no general failure.
func (b *breakIn) testNewSecrets(t *testing.T) {
	in, _ := b.intruderWith(t, b.copyDisk(t, b.left[1]))
	in.getsIn()
}

// A repeated command succeeds, and replaces nothing again.
func (b *breakIn) testRepeated(t *testing.T) {
	secrets := func() []string {
		cluster := b.copyDisk(t, b.left[0]).state.Cluster
		return []string{cluster.Issuer().ID(), cluster.WorkerToken, cluster.ManagerToken, fmt.Sprint(cluster.GossipRing())}
	}
	before := secrets()
	out := b.as(t, "ada", "node", "rm", "--compromised", b.lost)
	says(t, out, []string{b.lost + " is locked out", "Only you can"})
	if diff := cmp.Diff(before, secrets()); diff != "" {
		t.Errorf("the secrets (-before +after):\n%s", diff)
	}
}

// The removed daemon still runs. It gives up its floating address, says why it is refused, and can be reset.
func (b *breakIn) testRemovedNode(t *testing.T) {
	b.saysWhy(t, b.lost, "`orch leave --force`", []string{"info"})
	saysNot(t, b.run(t, b.lost, "info"), "orch cluster recover")
	b.awaitHolder(t, breakInAddress, b.left...)
	await(t, patience, b.lost+" has given up the floating address", func() error {
		out, err := b.Exec(t.Context(), b.lost, "ip", "-brief", "address")
		if strings.Contains(string(out), breakInAddress.String()) {
			return fmt.Errorf("it has %s", out)
		}
		return err
	})
	b.run(t, b.lost, "leave", "--force")
}

// TestBreakInWorker ends a break-in on a worker with three mirrors. It has a current second copy, a second copy that is
// being filled, and the primary of a copy that is being filled.
func TestBreakInWorker(t *testing.T) {
	t.Parallel()
	needMirrors(t)
	const lost = "n3"
	c := newCluster(t, lab.Options{Nodes: 4, Managers: 1, Datapath: lab.DatapathTC})
	a := &archive{desk: &desk{cluster: c}}
	c.label(t, "n1", "whole")
	c.label(t, "n2", "inbound")
	c.label(t, lost, "outbound")
	c.deployCopies(t, "break_in_worker", 1)
	a.slowDownFill(t, "break_in_worker_inbound", "n2")
	a.slowDownFill(t, "break_in_worker_outbound", lost)
	c.label(t, lost, "whole", "inbound")
	c.label(t, "n4", "outbound")
	c.deployCopies(t, "break_in_worker", 2)
	c.awaitStates(t, "n1", "break_in_worker_whole", map[string]api.CopyState{"n1": api.CopyCurrent, lost: api.CopyMirror})
	c.awaitStates(t, "n1", "break_in_worker_inbound", map[string]api.CopyState{"n2": api.CopyCurrent, lost: api.CopyJoining})
	c.awaitStates(t, "n1", "break_in_worker_outbound", map[string]api.CopyState{lost: api.CopyCurrent, "n4": api.CopyJoining})
	home := t.TempDir()
	c.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", filepath.Join(home, "ada.orch"))
	asAda := func(args ...string) string {
		out, err := c.fromComputer(t, home, []string{"ORCH_ACCESS=ada.orch"}, args...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return out
	}
	stolen, manager := c.copyDisk(t, lost), c.copyDisk(t, "n1")
	in := c.newIntruder(t, manager.state, lost)
	in.addCertificate("the node's key", stolen.Credentials())
	in.addGossipKey(stolen.GossipKey)
	in.addJoinSecrets(manager.state.Cluster)
	for _, node := range c.names(lost) {
		c.hasLink(t, node, lost)
	}

	// An intruder's daemon would not end its links. The real one would also take the stream back: a node has only one.
	mustDo(t, c.StopDaemon(t.Context(), lost))
	in.addStateStream(stolen.Credentials())
	in.getsIn()
	began := time.Now()
	out := asAda("node", "rm", "--compromised", "--yes", lost)
	t.Logf("the command has taken %.1f s:\n%s", time.Since(began).Seconds(), out)
	in.isLockedOut()
	c.awaitNoLink(t, lost, c.names(lost)...)
	says(t, out, []string{"It has never been a manager", "- break_in_worker_outbound\n"})
	saysNot(t, out, "the cluster's CA", "- break_in_worker_whole\n", "- break_in_worker_inbound\n")
	saysNot(t, asAda("node", "ls"), " "+lost+" ")
	why := c.run(t, "n1", "why", "break_in_worker_outbound")
	says(t, why, []string{"0 of 1 tasks run", "was removed after a break-in"})
	saysNot(t, why, "node back")

	// The same on a manager's socket, for a worker that is up.
	out = c.run(t, "n1", "node", "rm", "--compromised", "--yes", "n2")
	says(t, out, []string{"n2 is locked out"})
	c.saysWhy(t, "n2", "removed", []string{"info"})
}

// slowDownFill gives a plain volume so much data, and its node so slow a network, that a second copy needs two minutes.
func (a *archive) slowDownFill(t *testing.T, volume, node string) {
	t.Helper()
	file, err := os.Create(filepath.Join(a.path(t, node, volume), "data"))
	mustDo(t, err)
	defer file.Close()
	_, err = io.CopyN(file, cryptorand.Reader, 120<<20)
	mustDo(t, err)
	_, err = a.Exec(t.Context(), node, strings.Fields("tc qdisc add dev eth0 root tbf rate 8mbit burst 128k latency 20ms")...)
	mustDo(t, err)
}

// awaitStates waits until a volume's copies have these states, by node.
func (c *cluster) awaitStates(t *testing.T, asked, volume string, want map[string]api.CopyState) {
	t.Helper()
	await(t, patience, "the copies of "+volume, func() error {
		all, err := list[api.VolumeEntry](t.Context(), c, asked, "volume", "ls")
		got := map[string]api.CopyState{}
		for _, e := range all {
			if e.Name == volume {
				got[e.Node] = e.State
			}
		}
		if diff := cmp.Diff(want, got); err == nil && diff != "" {
			err = fmt.Errorf("(-want +got):\n%s", diff)
		}
		return err
	})
}

var socketOwner = regexp.MustCompile(`pid=(\d+)`)

// links returns the connections that the processes of a node's mirrors have with another node.
func (c *cluster) links(t *testing.T, node, peer string) (found []string) {
	t.Helper()
	out, err := c.Exec(t.Context(), node, "ss", "-Htnp", "state", "established", "dst", c.find(peer).Addr.String())
	mustDo(t, err)
	for line := range strings.Lines(string(out)) {
		for _, owner := range socketOwner.FindAllStringSubmatch(line, -1) {
			command, _ := os.ReadFile(filepath.Join("/proc", owner[1], "cmdline")) // the process may have ended
			if strings.Contains(string(command), "run-mirror") {
				found = append(found, line)
			}
		}
	}
	return found
}

func (c *cluster) hasLink(t *testing.T, node, peer string) {
	t.Helper()
	await(t, patience, "a mirror's link between "+node+" and "+peer, func() error {
		if len(c.links(t, node, peer)) == 0 {
			return fmt.Errorf("%s has none", node)
		}
		return nil
	})
}

// awaitNoLink waits until no mirror of the nodes is connected to the compromised one.
func (c *cluster) awaitNoLink(t *testing.T, compromised string, nodes ...string) {
	t.Helper()
	await(t, requestTime, "the links to "+compromised+" have ended", func() error {
		for _, node := range nodes {
			if left := c.links(t, node, compromised); len(left) > 0 {
				return fmt.Errorf("%s has %q", node, left)
			}
		}
		return nil
	})
}

// dialing returns a dial function that connects to one address, whatever the host's name.
func (v vantage) dialing(addr string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, _ string) (net.Conn, error) { return v.dial(ctx, network, addr) }
}
