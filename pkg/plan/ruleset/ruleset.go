// Package ruleset interprets the rules of a node's firewall, as iptables-save and nft print them. It answers what no
// test packet can show: what the rules would do with packets that never meet them. It only computes.
//
//	ruleset.go   tables, chains and rules, the same for both programs
//	iptables.go  reads iptables-save; nft.go reads the JSON of nft
//	walk.go      follows all clients of one port through a chain
//	bypass.go    the rules that seem to guard published ports; bans.go, those against some clients
//	addresses.go sets of addresses
package ruleset

import (
	"net/netip"
	"slices"
	"strings"
)

// userChain is the Docker Engine's chain for the admin's rules.
const userChain = "DOCKER-USER"

// Ruleset has the tables of one machine. The zero value has none.
type Ruleset struct{ tables []*table }

type table struct {
	name       string
	ipv4, ipv6 bool
	iptables   bool
	chains     []*chain
}

// hook is where the kernel calls a base chain.
type hook int

const (
	noHook hook = iota
	prerouting
	input
	forward
)

type chain struct {
	name   string
	hook   hook
	policy string // the text of a policy that drops; empty if it accepts
	rules  []*rule
}

func (t *table) chain(name string) *chain {
	if at := slices.IndexFunc(t.chains, func(c *chain) bool { return c.name == name }); at >= 0 {
		return t.chains[at]
	}
	return nil
}

type verdict int

const (
	goOn verdict = iota // the rule only logs, counts or changes the packet
	accept
	refuse
	leave // RETURN
	jump
	goTo
)

type rule struct {
	text       string
	conditions []condition
	verdict    verdict
	target     *chain // of jump and goTo
	ours       bool   // orch has added it
}

// subject is what a condition looks at.
type subject int

const (
	unknown subject = iota
	source
	destination
	inDevice
	outDevice
	protocol
	family       // ipv4 or ipv6
	port         // the destination port
	originalPort // the same before the engine's translation
	state        // of the connection, in lower case
	addressType  // of the destination, in lower case
)

// condition holds if its subject has one of the values. Each subject uses one of the lists.
type condition struct {
	subject subject
	negated bool

	addresses addresses
	ports     [][2]uint16
	names     []string // a final * matches any rest

	set string // the name of the set that has the addresses
}

func (c *condition) hasName(names ...string) bool {
	for _, pattern := range c.names {
		prefix, wild := strings.CutSuffix(pattern, "*")
		if slices.ContainsFunc(names, func(name string) bool { return name == pattern || wild && strings.HasPrefix(name, prefix) }) {
			return true
		}
	}
	return false
}

func (c *condition) hasPort(number uint16) bool {
	return slices.ContainsFunc(c.ports, func(r [2]uint16) bool { return r[0] <= number && number <= r[1] })
}

// asks reports whether the rule has a condition on one of the subjects that is not negated.
func (r *rule) asks(subjects ...subject) bool {
	return slices.ContainsFunc(r.conditions, func(c condition) bool { return !c.negated && slices.Contains(subjects, c.subject) })
}

// Sets returns the members of a set of ipset, or false if they cannot be read.
type Sets func(name string) ([]netip.Prefix, bool)
