package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// office is a machine behind the nodes' gateway. Its address is in the default pool.
const office = "10.150.3.7"

func TestMachineInThePool(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Nodes: 3, Managers: 1})
	ipIn(t, c.NamespaceName(lab.ClientName), "addr add "+office+"/32 dev lo\n")
	c.deploy(t, probes, "v1")
	c.settle(t)
	for _, s := range []struct {
		name string
		run  func(*testing.T, *cluster)
	}{
		{"doctor drops nothing", testDoctorDropsNothing},
		{"a task has gone", testCallToAGoneTask},
		{"unused address", testUnusedAddress},
		{"address of a task", testAddressOfATask},
		{"join and init", testJoinAndInitWarn},
	} {
		if !t.Run(s.name, func(t *testing.T) { s.run(t, c) }) {
			return
		}
	}
}

func testDoctorDropsNothing(t *testing.T, c *cluster) {
	count := func() map[string]uint64 {
		packets := make(map[string]uint64)
		for node, answer := range explained[api.NetDrops](t, c, "n1", "drops", "--all") {
			for _, d := range answer.Drops {
				packets[node+" "+d.Reason] = d.Packets
			}
		}
		return packets
	}
	before := count()
	for _, f := range examine(t, c) {
		if f.Check == "pool" {
			t.Errorf("without evidence: %+v", f)
		}
	}
	if diff := cmp.Diff(before, count()); diff != "" || len(before) == 0 {
		t.Errorf("%d counters of drops (-before +after):\n%s", len(before), diff)
	}
}

func testCallToAGoneTask(t *testing.T, c *cluster) {
	gone, caller := c.mustServe(t, "probe_inner")[0], c.mustServe(t, "probe_echo")[0]
	c.run(t, "n1", "service", "rm", "probe_inner")
	await(t, patience, "the call is refused", func() error {
		if conn, err := c.inside(t, caller).dialBriefly("tcp", at(gone.Endpoint.Addr.String(), probeTarget)); err == nil {
			conn.Close()
		}
		if last := dropped(t, c, caller.NodeName, "unknown-destination").Last; last == nil || last.Destination.Addr() != gone.Endpoint.Addr {
			return fmt.Errorf("the last drop is %+v", last)
		}
		return nil
	})
	if found := c.aboutPool(t, caller.NodeName); found != "" {
		t.Error(found)
	}
}

func testUnusedAddress(t *testing.T, c *cluster) {
	server := c.serve(t, ":0", func(http.ResponseWriter, *http.Request) {})
	_, port, _ := net.SplitHostPort(server)
	for _, node := range c.names() {
		conn, err := c.on(node).dial(t.Context(), "tcp", office+":"+port)
		if err != nil {
			t.Fatalf("%s calls the office: %v", node, err)
		}
		conn.Close()
		for _, port := range []int{api.DefaultAPIPort, probePort} { // a program of the node, and a published port
			c.mustDialFrom(t, office, c.addr(node, port)).Close()
		}
	}
	task := c.mustServe(t, "probe_echo")[0]
	if conn, err := c.inside(t, task).dialBriefly("tcp", office+":"+port); err == nil {
		conn.Close()
		t.Error("a task reaches an unused address of the pool")
	}
	says(t, c.aboutPool(t, task.NodeName), []string{"overlaps with", office, "a further address outside the pool"})
	conn, err := c.inside(t, task).dial(t.Context(), "tcp", lab.OutsideAddr.String()+":"+port)
	if err != nil {
		t.Fatalf("by the further address: %v", err)
	}
	conn.Close()
}

func testAddressOfATask(t *testing.T, c *cluster) {
	twin := c.mustServe(t, "probe_echo")[0].Endpoint.Addr.String()
	ipIn(t, c.NamespaceName(lab.ClientName), "addr add "+twin+"/32 dev lo\n")
	if conn, err := c.dialFrom(twin, c.addr("n2", probePort), briefly); err == nil {
		conn.Close()
		t.Error("a machine passes for a task")
	}
	says(t, c.aboutPool(t, "n2"), []string{"the sender " + twin + " has the same address as the service probe_echo", "`orch restart probe_echo`"})
	c.run(t, "n1", "restart", "probe_echo")
	c.mustDialFrom(t, twin, c.addr("n2", probePort)).Close()
	if found := c.aboutPool(t, "n2"); strings.Contains(found, "the same address") {
		t.Error(found)
	}
}

// The user is logged in from the office.
func testJoinAndInitWarn(t *testing.T, c *cluster) {
	var sshd net.Listener
	if err := c.In("n3", func() (err error) { sshd, err = net.Listen("tcp", ":22"); return err }); err != nil {
		t.Fatal(err)
	}
	defer sshd.Close()
	defer c.mustDialFrom(t, office, c.addr("n3", 22)).Close()
	orch := func(args ...string) string {
		out, err := c.given(t, "n3", "", args...)
		if err != nil {
			t.Fatalf("orch %s: %v\n%s", args[0], err, out)
		}
		return out
	}
	const warning = "Warning: the tasks' address pool " + api.DefaultPool + " overlaps with the connected machine " + office
	orch("leave", "--force", "--abandon-volumes")
	says(t, orch("join", strings.TrimSpace(c.run(t, "n1", "join-token", "worker", "-q"))), []string{warning})
	orch("leave", "--force", "--abandon-volumes")
	out := orch("init", "--pool", api.DefaultPool)
	says(t, out, []string{warning})
	advice := regexp.MustCompile("`orch (.*)` and then `orch (.*)`").FindStringSubmatch(out)
	if advice == nil {
		t.Fatalf("no way out:\n%s", out)
	}
	for _, command := range advice[1:] {
		if out := orch(strings.Fields(command)...); strings.Contains(out, office) {
			t.Errorf("after the advice:\n%s", out)
		}
	}
}

// aboutPool returns what a node's doctor finds and advises about the pool.
func (c *cluster) aboutPool(t *testing.T, node string) (text string) {
	t.Helper()
	out, err := c.Orch(t.Context(), node, "doctor", "--all=false", "--format", "json") // another check may fail
	var findings []doctor.Finding
	if jsonErr := json.Unmarshal(out, &findings); jsonErr != nil {
		t.Fatalf("orch doctor: %v, %v", err, jsonErr)
	}
	for _, f := range findings {
		if f.Check == "pool" {
			text += f.Found + ": " + f.Do + "\n"
		}
	}
	return text
}

// dialFrom connects from an address of the lab's client.
func (c *cluster) dialFrom(from, to string, within time.Duration) (conn net.Conn, err error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: netip.MustParseAddr(from).AsSlice()}, Timeout: within}
	err = c.InClient(func() error {
		conn, err = dialer.Dial("tcp", to)
		return err
	})
	return conn, err
}

func (c *cluster) mustDialFrom(t *testing.T, from, to string) net.Conn {
	t.Helper()
	conn, err := c.dialFrom(from, to, patience)
	if err != nil {
		t.Fatal(err)
	}
	return conn
}
