// Package firewall finds the rules of a node's firewall that drop packets the node needs. For that it does not
// interpret rules. It injects a test packet, and the kernel reports which rules the packet meets. This
// works with every firewall, whatever program manages its rules.
//
//	firewall.go  the tests, and what their results mean
//	inject.go    injects a packet on a device, as if another machine had sent it
//	trace.go     nftables rules that trace this packet and then drop it
//	owner.go     which program manages a rule; how to read the rule
//	legacy.go    finds a rule of iptables-legacy by its counter
//	read.go      reads all rules for the package ruleset, which interprets them
//
// No program receives a test packet, and no test packet leaves the node. The same is true for the
// answers of rules that reject a packet.
package firewall

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Packet is the first packet of a connection.
type Packet struct {
	Protocol string // "tcp" or "udp"
	From     netip.Addr
	To       netip.AddrPort
	// Device is where the packet arrives. If it is empty, the packet arrives on a new device, like the
	// packets of a task. The node must not have another route to From then.
	Device string
}

const (
	// tries is how often a packet is sent until a rule is reported that drops it. Reports from two
	// processors may arrive in the wrong order.
	tries = 3
	// patience is how long to wait for the kernel's next report.
	patience = 3 * time.Second
)

// one allows only one test at a time, because all tests use the same nftables table.
var one sync.Mutex

// Test returns a result for each packet: nil if the firewall of this network namespace accepts it, or
// else the rule that drops it. It fails if the kernel lacks a feature that the test needs.
func Test(ctx context.Context, packets []Packet) ([]*api.FirewallRule, error) {
	one.Lock()
	defer one.Unlock()
	source, err := newSource()
	if err != nil {
		return nil, fmt.Errorf("make a device for test packets: %w", err)
	}
	defer source.close()
	t, err := newTracer()
	if err != nil {
		return nil, fmt.Errorf("trace test packets: %w", err)
	}
	defer t.close()
	results := make([]*api.FirewallRule, len(packets))
	for i, p := range packets {
		if results[i], err = test(ctx, source, t, p); err != nil {
			return nil, fmt.Errorf("test whether %d/%s is open to %s: %w", p.To.Port(), p.Protocol, p.From, err)
		}
	}
	return results, nil
}

func test(ctx context.Context, source *source, t *tracer, p Packet) (*api.FirewallRule, error) {
	if !p.From.Is4() || !p.To.Addr().Is4() {
		return nil, errors.New("only IPv4 can be tested")
	}
	var readings []legacyDrops // after each packet that has vanished without a report
	for range tries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		port := uint16(20000 + rand.IntN(10000)) //nolint:gosec // not a secret
		if err := t.expect(p, port); err != nil {
			return nil, err
		}
		if err := source.send(p, port); err != nil {
			return nil, err
		}
		end, err := t.end()
		switch {
		case errors.Is(err, errSilent):
			readings = append(readings, readLegacyDrops())
			continue
		case err != nil:
			return nil, err
		case end.table == tableName:
			return nil, nil // the packet has passed all other chains
		}
		return describe(end), nil
	}
	return describeSilent(p.Device == "", countedEach(readings)), nil
}
