package rebootcmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// target is a machine to reboot. Its facts are from the start of the run.
type target struct {
	machine
	facts
	unlockKey string // set in its turn, if it is a manager with autolock
	// isConfirmed is set if the destination of ssh is that of the node's address. Otherwise only the machine says which node it is.
	isConfirmed bool
}

type targets []*target

// of returns the machine of a node.
func (all targets) of(id api.NodeID) *target {
	return all[slices.IndexFunc(all, func(t *target) bool { return t.Node == id })]
}

func (all targets) nodes() (ids []api.NodeID) {
	for _, t := range all {
		ids = append(ids, t.Node)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (all targets) close() {
	for _, t := range all {
		t.Close()
	}
}

// findTargets logs in to the named machines, or to all. known has the context's destinations, by the nodes' addresses.
// The caller closes the targets, also after an error.
func findTargets(ctx context.Context, client *rpc.Client, names []string, known map[string]string) (all targets, _ error) {
	list, err := rpc.Do(ctx, client, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names = lists.Map(list.Nodes, func(n *api.NodeEntry) string { return string(n.ID) })
	}
	var failures []error
	for _, name := range names {
		host, named, err := hostOf(ctx, client, name, known)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		t := &target{machine: sshMachine{host}}
		all = append(all, t)
		switch t.facts, err = t.Look(ctx); {
		case err != nil:
			failures = append(failures, err)
		case !slices.ContainsFunc(list.Nodes, func(n api.NodeEntry) bool { return n.ID == t.Node }):
			failures = append(failures, fmt.Errorf("%s is no node of this cluster: see `orch node ls` and `orch context show`", t))
		case named != nil && named.ID != t.Node:
			failures = append(failures, fmt.Errorf("%s is another node than %s: name the machine as USER@HOST", t, named.Hostname))
		case t.Boot != "" && t.Boot == ownBoot():
			failures = append(failures, fmt.Errorf("this command runs on %s, and would end with its reboot: run it on a laptop, or name only the other nodes", t))
		}
		t.isConfirmed = slices.ContainsFunc(list.Nodes, func(n api.NodeEntry) bool {
			return n.ID == t.Node && leadsTo(host.String(), n.Addr, known)
		})
	}
	return all, errors.Join(failures...)
}

// leadsTo reports whether a destination of ssh has a node's address, or is the context's destination for that address.
func leadsTo(destination string, addr netip.Addr, known map[string]string) bool {
	if parsed, err := url.Parse("ssh://" + strings.TrimPrefix(destination, "ssh://")); err == nil && parsed.Hostname() == addr.String() {
		return true
	}
	return destination == known[addr.String()]
}

// hostOf returns the machine that a destination of ssh or the name of a node means. named is nil for a destination.
func hostOf(ctx context.Context, client *rpc.Client, name string, known map[string]string) (_ *remote.Host, named *api.NodeEntry, _ error) {
	destination := name
	if !strings.ContainsAny(name, "@:") {
		list, err := rpc.Do(ctx, client, api.CallNodes, &api.NodesRequest{Nodes: []string{name}})
		if err != nil {
			return nil, nil, err
		}
		named = &list.Nodes[0]
		if destination = known[named.Addr.String()]; destination == "" {
			return nil, nil, fmt.Errorf("the context has no ssh destination for %s: name the machines, as in `orch cluster reboot root@HOST...`", named.Hostname)
		}
	}
	host, err := remote.Parse(destination)
	return host, named, err
}

// ownBoot returns the boot ID of the user's machine; "" unless that runs Linux.
func ownBoot() string {
	id, _ := os.ReadFile(bootIDFile)
	return strings.TrimSpace(string(id))
}
