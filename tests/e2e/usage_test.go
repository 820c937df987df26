package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// topRow is a row of `orch top`.
type topRow struct {
	api.Usage
	Name, Error, Problem string
	MemoryLimit          int64
	Disks                []api.DiskUsage
}

// top returns the rows of `orch top` by name.
func (c *cluster) top(ctx context.Context, node string, args ...string) (map[string]topRow, error) {
	all, err := list[topRow](ctx, c, node, append([]string{"top"}, args...)...)
	rows := make(map[string]topRow)
	for _, r := range all {
		rows[r.Name] = r
	}
	return rows, err
}

// testUsage measures a busy and an idle task, and then loses their node.
func testUsage(t *testing.T, c *cluster) {
	const port, limit, held = 8097, 0.2, 64 << 20
	asked := c.leader(t, "n1")
	lost := c.names(asked, "n1")[0]
	create := []string{"service", "create", "--constraint", "node.hostname==" + lost, "--name"}
	c.run(t, asked, append(create, "busy", "--limit-cpu", fmt.Sprint(limit), "--limit-memory", "256m", probeImage("v1"), "work")...)
	c.run(t, asked, append(create, "idle", "--publish", fmt.Sprint(port, ":8080"), probeImage("v1"))...)
	for _, node := range c.names() {
		conn, err := c.outside().dial(t.Context(), "tcp", c.addr(node, port))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "GET /drip?size=1&every=1s HTTP/1.1\r\nHost: idle\r\n\r\n")
	}
	awaitTop := func(what string, right func(map[string]topRow) bool, args ...string) {
		t.Helper()
		await(t, patience, what, func() error {
			rows, err := c.top(t.Context(), asked, args...)
			if err == nil && !right(rows) {
				err = fmt.Errorf("%+v", rows)
			}
			return err
		})
	}
	isBusy := func(u api.Usage) bool {
		return u.CPU > limit/10 && u.CPU < 1.5*limit && u.Memory >= held && u.Memory < 2*held
	}
	awaitTop("the tasks have their figures, and each connection counts once", func(rows map[string]topRow) bool {
		busy, idle, node := rows["busy.1"], rows["idle.1"], rows[lost]
		return isBusy(busy.Usage) && busy.MemoryLimit == 256<<20 && busy.Connections == 0 &&
			idle.CPU < limit/10 && idle.Memory > 0 && idle.Memory < held && idle.Connections == len(c.names()) &&
			node.CPU >= busy.CPU && node.Memory > held && node.Connections == idle.Connections && len(node.Disks) > 0 && rows[asked].Connections == 0
	}, "--tasks")
	awaitTop("new connections and their handshakes count", func(rows map[string]topRow) bool {
		_, err := c.outside().whoami(c.addr(asked, port))
		return err == nil && rows["idle"].NewConnections > 0 && rows["idle"].Handshake > 0 && isBusy(rows["busy"].Usage)
	})

	// recorded returns an error unless a manager has the past of the busy service and of its node.
	recorded := func(manager string, before time.Time) error {
		client := rpc.NewLocalClient(c.find(manager).Socket)
		defer client.Close()
		for kind, name := range map[api.Kind]string{api.KindService: "busy", api.KindNode: lost} {
			h, err := rpc.Do(t.Context(), client, api.CallHistory, &api.HistoryRequest{Kind: kind, Names: []string{name}, Span: time.Hour})
			if err != nil {
				return err
			}
			if len(h.Series) != 1 || !slices.ContainsFunc(h.Series[0].Points, func(p api.Point) bool {
				return p.At.Before(before) && p.Memory >= held && (kind == api.KindNode && p.Disk > 0 || isBusy(p.Usage))
			}) {
				return fmt.Errorf("%s has for %s: %+v", manager, name, h)
			}
		}
		return nil
	}
	await(t, patience, "the managers record the load", func() error { return errors.Join(recorded(asked, time.Now()), recorded(lost, time.Now())) })
	killed := time.Now()
	if err := c.Kill(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	awaitTop("the node is shown as lost", func(rows map[string]topRow) bool {
		return rows[lost].Error == "is down" && rows[lost].Problem != "" && rows["busy"].Problem != "" && rows[asked].Memory > 0
	})
	if err := recorded(asked, killed); err != nil {
		t.Errorf("while the node is lost: %v", err)
	}
	c.run(t, asked, "service", "rm", "busy", "idle")
	if err := c.Start(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the manager that was killed has its history", func() error { return recorded(lost, killed) })
	awaitTop("the node has figures again", func(rows map[string]topRow) bool { return rows[lost].Memory > 0 && rows[lost].Problem == "" })
	await(t, patience, "it has each event once, with its time", func() error {
		events, err := c.pastEvents(t.Context(), lost)
		events = slices.DeleteFunc(events, func(e api.ClusterEvent) bool { return e.Name != "busy" || e.What != "created" })
		if err == nil && (len(events) != 1 || events[0].At.After(killed)) {
			err = fmt.Errorf("%+v", events)
		}
		return err
	})
}

// pastEvents returns the events that a manager has.
func (c *cluster) pastEvents(ctx context.Context, manager string) (events []api.ClusterEvent, err error) {
	client := rpc.NewLocalClient(c.find(manager).Socket)
	defer client.Close()
	err = rpc.Follow(rpc.WithRead(ctx, api.ReadStale), client, api.CallEvents, &api.EventsRequest{Since: time.Now().Add(-time.Hour)}, func(first *api.Events) error {
		events = first.Events
		return io.EOF
	})
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return events, err
}
