package main

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
)

// Templates use the names from JSON, also for empty fields that JSON omits.
func TestFormatTemplate(t *testing.T) {
	nodes := []api.NodeEntry{
		{Node: api.Node{ID: "a1", Hostname: "n1", Role: api.RoleManager, Addr: netip.MustParseAddr("192.0.2.1"), Labels: map[string]string{"rack": "r1"}}, Leader: true, SeenAgo: time.Second},
		{Node: api.Node{ID: "a2", Hostname: "n2", Role: api.RoleWorker}},
	}
	tasks := []api.TaskEntry{
		{Task: api.Task{ServiceName: "web", Slot: 1, Status: api.TaskStatus{At: time.Unix(0, 0).UTC()}, Fetch: &api.Fetch{Image: "web:2"}}, NodeName: "n1"},
		{Task: api.Task{ServiceName: "web", Slot: 2}},
	}
	for _, c := range []struct {
		format, want string
		objects      any
	}{
		{`{{.id}}\t{{.hostname}} {{.addr}} {{.seenAgo}}`, "a1\tn1 192.0.2.1 1s\na2\tn2  0s\n", nodes},
		{`{{if eq .role "manager"}}{{.hostname}}{{end}} {{.leader}} {{index .labels "rack"}}`, "n1 true r1\n false \n", nodes},
		{`{{json .labels}}`, `{"rack":"r1"}` + "\nnull\n", nodes},
		{`{{.serviceName}}.{{.slot}} {{.nodeName}} {{.status.at}} {{with .fetch}}{{.image}}{{end}}`, "web.1 n1 1970-01-01T00:00:00Z web:2\nweb.2   \n", tasks},
		{`{{range .nodes}}{{.}} {{end}}`, "1 2 \n", struct {
			Nodes []int `json:"nodes"`
		}{[]int{1, 2}}},
		{`{{.id}}`, "", []api.NodeEntry{}},
	} {
		var out bytes.Buffer
		if err := (&list{format: c.format}).print(&out, c.objects, nil, nil, nil); err != nil {
			t.Errorf("%s: %v", c.format, err)
		}
		if diff := cmp.Diff(c.want, out.String()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.format, diff)
		}
	}

	var out, want bytes.Buffer
	for _, n := range nodes {
		if err := json.NewEncoder(&want).Encode(n); err != nil {
			t.Fatal(err)
		}
	}
	if err := (&list{format: "{{json .}}"}).print(&out, nodes, nil, nil, nil); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(want.String(), out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A bad format fails before anything is printed.
func TestBadFormat(t *testing.T) {
	entries := []api.StackEntry{{Name: "blog"}, {Name: "shop"}}
	for format, want := range map[string]string{
		"yaml":        "give table, json or a Go template",
		"{{.name":     "unclosed action",
		"{{nme}}":     `function "nme" not defined`,
		"{{.Name}}":   `no entry for key "Name" (--format json shows the names)`,
		"{{.name.x}}": "can't evaluate field x",
		`{{if eq .name "shop"}}{{.nodes}}{{end}}`: `no entry for key "nodes"`,
	} {
		var out bytes.Buffer
		err := (&list{format: format}).print(&out, entries, nil, nil, nil)
		if err == nil || !strings.Contains(err.Error(), want) || out.Len() > 0 {
			t.Errorf("%s: printed %q, %v; want %q", format, out.String(), err, want)
		}
	}
}

// Consecutive ports are printed as a range.
func TestPorts(t *testing.T) {
	port := func(published, target uint16, protocol api.Protocol) api.Port {
		return api.Port{Published: published, Target: target, Protocol: protocol}
	}
	local := port(82, 82, api.TCP)
	local.HostIP = netip.MustParseAddr("127.0.0.1")
	got := overview.Ports([]api.Port{
		port(80, 8080, api.TCP), port(81, 8081, api.TCP), local,
		port(10000, 10000, api.UDP), port(10001, 10001, api.UDP), port(10002, 10002, api.UDP), port(10003, 5, api.UDP), port(10004, 6, api.TCP),
	})

	want := "*:80-81->8080-8081/tcp, 127.0.0.1:82->82/tcp, *:10000-10002->10000-10002/udp, *:10003->5/udp, *:10004->6/tcp"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
