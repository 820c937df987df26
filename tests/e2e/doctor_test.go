package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	random "crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

func init() {
	cases = append(cases, userCase{"no-answer", testNoAnswer}, userCase{"only-loopback", testOnlyLoopback})
}

// finding is a fault that a test expects orch doctor to report.
type finding struct {
	node           string
	level          doctor.Level
	found, do, see string // parts of the fields
}

// awaitFaults runs orch doctor on a node until the faults of a check that mention a word are these.
func (c *cluster) awaitFaults(t *testing.T, on, check, word string, want ...finding) {
	t.Helper()
	await(t, 2*patience, "orch doctor finds the faults of the check "+check, func() error {
		var got []doctor.Finding
		for _, f := range examineFrom(t, c, on) {
			if f.Level != doctor.OK && f.Check == check && strings.Contains(f.Found, word) {
				got = append(got, f)
			}
		}
		matches := 0
		for _, w := range want {
			for _, f := range got {
				if f.Node == w.node && f.Level == w.level && strings.Contains(f.Found, w.found) && strings.Contains(f.Do, w.do) && strings.HasSuffix(f.See, "on-call.md#"+w.see) {
					matches++
				}
			}
		}
		if matches != len(want) || len(got) != len(want) {
			return fmt.Errorf("%+v, want %+v", got, want)
		}
		t.Logf("%+v", got)
		return nil
	})
}

// testNoAnswer has one task that is frozen and one whose handlers hang. The other two have a long
// poll and an idle connection, which are no faults.
func testNoAnswer(t *testing.T, d *desk) {
	d.do(t, nil, "deploy", "mute")
	tasks := d.mustServe(t, "mute_web")
	frozen, stuck, polled, idle := tasks[0], tasks[1], tasks[2], tasks[3]
	send := func(to api.TaskEntry, text string) net.Conn {
		conn, err := d.on(to.NodeName).dial(t.Context(), "tcp", netip.AddrPortFrom(to.Endpoint.Addr, 8080).String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		if _, err := conn.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		return conn
	}
	for _, task := range tasks { // without a published port, a task is ready before it listens
		await(t, patience, task.Name()+" listens", func() error {
			_, err := d.on(task.NodeName).whoami(netip.AddrPortFrom(task.Endpoint.Addr, 8080).String())
			return err
		})
	}
	const request = "GET /think?for=1h HTTP/1.1\r\nHost: web\r\n\r\n"
	send(idle, "")
	send(polled, request)
	if _, err := d.engine.ContainerPause(t.Context(), frozen.Status.ContainerID, client.ContainerPauseOptions{}); err != nil {
		t.Fatal(err)
	}
	send(frozen, request)
	for range 3 { // the clients keep their sockets, so that the task's stay however long the test takes
		if err := send(stuck, request).(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
	}
	const see = "some-requests-time-out"
	d.awaitFaults(t, "n1", "tasks", "mute_web",
		finding{frozen.NodeName, doctor.Fail, frozen.Name() + " accepts connections on port 8080 and does not answer", "`orch restart " + frozen.Name() + "`", see},
		finding{stuck.NodeName, doctor.Warn, stuck.Name() + " accepts requests on port 8080 and seems not to answer: 3 clients gave up", "`orch restart " + stuck.Name() + "`", see})
	d.do(t, nil, "restart", frozen.Name(), stuck.Name())
	d.awaitFaults(t, "n1", "tasks", "mute_web")
}

// testOnlyLoopback publishes the port of a server that listens on 127.0.0.1, and follows the advice of orch doctor.
func testOnlyLoopback(t *testing.T, d *desk) {
	const why = "it listens only on 127.0.0.1:8080, where no client can reach it: make it listen on 0.0.0.0"
	d.fail(t, []string{why}, "deploy", "shy")
	d.fail(t, []string{why}, "deploy", "shy") // a retry of the pipeline
	d.env = append(d.env, "LISTEN=0.0.0.0")
	d.do(t, nil, "deploy", "shy")
	d.do(t, nil, "stack", "rm", "shy")

	d.env = append(d.env, "LISTEN=127.0.0.1")
	d.do(t, nil, "deploy", "-c", "compose.yaml", "-c", "unpublished.yaml", "shy")
	d.do(t, nil, "deploy", "shy") // a task that is ready stays so
	task := d.mustServe(t, "shy_web")[0]
	d.awaitFaults(t, "n1", "tasks", "shy_web",
		finding{task.NodeName, doctor.Warn, "shy_web.1 refuses the clients of port 8080: it listens only on 127.0.0.1", "listen on 0.0.0.0", "clients-get-no-answer"})
	d.env = append(d.env, "LISTEN=0.0.0.0")
	d.do(t, nil, "deploy", "shy")
	d.awaitFaults(t, "n1", "tasks", "shy_web")
}

// expiredHostName deploys a host name whose certificate has expired, and follows the advice of orch doctor.
func (c *cluster) expiredHostName(t *testing.T) {
	t.Helper()
	const host = "old.example.com"
	deploy := func(secret string, ends time.Time) {
		c.secret(t, secret, selfSigned(t, host, ends))
		defer c.Setenv("CERTIFICATE", secret)()
		c.deploy(t, "expired", "v1")
	}
	deploy("old.pem", time.Date(2020, 2, 3, 4, 5, 0, 0, time.UTC))
	c.awaitFaults(t, "n1", "host names", "", finding{doctor.Cluster, doctor.Fail,
		"the certificate of " + host + " in the secret old.pem expired on 2020-02-03 at 04:05 UTC", "`orch secret create", "a-host-name-has-no-valid-certificate"})
	deploy("new.pem", time.Now().AddDate(1, 0, 0))
	c.awaitFaults(t, "n1", "host names", "")
	c.run(t, "n1", "stack", "rm", "expired")
}

// selfSigned returns a certificate and its key as PEM.
func selfSigned(t *testing.T, host string, ends time.Time) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), random.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{host}, NotBefore: ends.AddDate(-2, 0, 0), NotAfter: ends}
	cert, err := x509.CreateCertificate(random.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
}
