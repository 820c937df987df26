package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	nodeidentity "github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// A cluster that was off until its certificates expired comes back by itself. A worker that was removed stays
// out, says why, and joins again as advised. The test takes as long as the shortest certificate life. Before
// that, a host name has an expired certificate.
func TestExpired(t *testing.T) {
	t.Parallel()
	const worker, removed = "n3", "n4"
	c := newCluster(t, lab.Options{Nodes: 4, Managers: 2, Datapath: lab.DatapathTC})
	c.expiredHostName(t)
	c.secret(t, "token", "planted-"+rand(t))
	c.deploy(t, steady, "v1")
	c.run(t, "n1", "cluster", "update", "--certificate-life", api.MinCertificateLife.String())
	for _, node := range c.names() {
		await(t, patience, node+" has a certificate that ends soon", func() error {
			if ends := c.certificateEnds(t, node); time.Until(ends) > api.MinCertificateLife {
				return fmt.Errorf("it ends %v", ends)
			}
			return nil
		})
	}
	forNodes(t, c.StopDaemon, removed)
	c.run(t, "n1", "node", "rm", "--force", removed)
	members := c.run(t, "n1", "node", "ls", "-q")
	forNodes(t, c.Kill, "n1", "n2", worker)
	for _, node := range c.names() {
		ends := c.certificateEnds(t, node)
		await(t, 2*api.MinCertificateLife, "the certificate of "+node+" has ended", func() error {
			if rest := time.Until(ends); rest > 0 {
				return fmt.Errorf("it is good for another %v", rest)
			}
			return nil
		})
	}

	expired := func(node string) string {
		return "this node's certificate expired on " + c.certificateEnds(t, node).Local().Format("2006-01-02 at 15:04")
	}
	staysExpired := expired(removed)
	forNodes(t, c.Start, worker, removed)
	c.saysWhy(t, worker, expired(worker), []string{"info"}, []string{"doctor", "--all=false"})
	c.awaitFaults(t, worker, "membership", "", finding{worker, doctor.Fail, expired(worker), "start the managers", "a-node-is-refused"})
	await(t, patience, "the worker's log says what is wrong", func() error {
		log, err := os.ReadFile(c.find(worker).Log())
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "renew the certificate") && strings.Contains(line, "expired") {
				return nil
			}
		}
		return errors.Join(err, errors.New("nothing of it is in its log"))
	})
	forNodes(t, c.Start, "n1", "n2")
	await(t, patience, "the worker's tasks answer", func() error {
		_, err := c.outside().whoami(c.addr(worker, steadyPort))
		return err
	})
	await(t, patience, "all members are back", func() error { return c.ready(t.Context(), "n1", "n1", "n2", worker) })
	if now := c.run(t, "n1", "node", "ls", "-q"); now != members {
		t.Errorf("the nodes are %q, and were %q", now, members)
	}

	c.saysWhy(t, removed, staysExpired, []string{"info"})
	c.awaitFaults(t, removed, "membership", "", finding{removed, doctor.Fail, staysExpired, "`orch leave --force`", "a-node-is-refused"})
	c.run(t, removed, "leave", "--force")
	if left, err := c.engine.containers(t.Context(), c.Options().Name, true, labelNode+"="+removed); err != nil || len(left) > 0 {
		t.Errorf("what the node ran as another is still there: %v, %v", left, err)
	}
	c.joinAs(t, removed, api.RoleWorker, "n1")
	await(t, patience, "the node is a member again", func() error { return c.ready(t.Context(), "n1", removed) })
	c.settle(t)
}

// certificateEnds reads the end of a node's certificate from its disk.
func (c *cluster) certificateEnds(t *testing.T, node string) time.Time {
	t.Helper()
	id, err := nodeidentity.Load(c.find(node).StateDir)
	if err != nil {
		t.Fatal(err)
	}
	return id.Credentials().Expires()
}

// forNodes applies an operation of the lab to nodes.
func forNodes(t *testing.T, do func(context.Context, string) error, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		if err := do(t.Context(), node); err != nil {
			t.Fatal(err)
		}
	}
}
