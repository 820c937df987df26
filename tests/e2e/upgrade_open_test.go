package e2e

import (
	"bufio"
	"fmt"
	"net"
	"testing"
)

// openConnection is a way to a task with two connections that are never opened again. One is idle between
// checks, and the other has an endless download.
type openConnection struct {
	way, addr string
	idle      net.Conn
	reader    *bufio.Reader
	download  *stream
}

type openConnections []openConnection

// openConnections connects to the stack's only counter: through the published port of each node, and from the
// tasks on other nodes, to the task's address and to the service's.
func (c *cluster) openConnections(t *testing.T) (all openConnections) {
	t.Helper()
	t.Cleanup(func() { all.close() })
	open := func(who string, from vantage, addr string) {
		conn, err := from.dial(t.Context(), "tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := from.http(0).Get("http://" + addr + "/drip?size=32768&every=100ms")
		if err != nil {
			conn.Close()
			t.Fatal(err)
		}
		all = append(all, openConnection{who + " to " + addr, addr, conn, bufio.NewReader(conn), newStream(resp)})
	}
	for _, node := range c.names() {
		open("the client", c.outside(), c.addr(node, int(counterPort)))
	}
	counter := c.mustServe(t, "upgrade_counter")[0]
	for _, task := range c.mustServe(t, "upgrade_web") {
		if task.NodeName != counter.NodeName {
			for _, addr := range []string{counter.Endpoint.Addr.String(), c.vip(t, "upgrade_counter")} {
				open("a task on "+task.NodeName, c.inside(t, task), addr+":8080")
			}
		}
	}
	if len(all) == len(c.names()) {
		t.Fatalf("all tasks are on %s", counter.NodeName)
	}
	all.mustWork(t, "they were opened")
	return all
}

// mustWork checks that each idle connection answers, and that each download goes on.
func (all openConnections) mustWork(t *testing.T, when string) {
	t.Helper()
	for _, o := range all {
		if err := ask(o.idle, o.reader, o.addr, "/whoami"); err != nil {
			t.Fatalf("the idle connection of %s, once %s: %v", o.way, when, err)
		}
		before := o.download.bytes.Load()
		await(t, patience, fmt.Sprintf("the download of %s goes on, once %s", o.way, when), func() error {
			select {
			case <-o.download.done:
				t.Fatalf("the download of %s, once %s: %v", o.way, when, o.download.end())
			default:
			}
			if o.download.bytes.Load() == before {
				return fmt.Errorf("it stays at %d bytes", before)
			}
			return nil
		})
	}
}

func (all openConnections) close() {
	for _, o := range all {
		o.idle.Close()
		o.download.body.Close()
		<-o.download.done
	}
}
