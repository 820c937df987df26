package api

import "net/netip"

// OpenPort is a published port that answers all clients.
type OpenPort struct {
	Service string `json:"service"`
	Port    Port   `json:"port"`
	// HostNames: the port serves the host names of all services, whose routes choose the clients.
	HostNames bool `json:"hostNames,omitempty"`
}

// BypassRequest asks which rules of a node's firewall seem to guard these ports.
type BypassRequest struct {
	Ports []OpenPort `json:"ports"`
}

// Bypassed are the rules of a node's own firewall that seem to guard published ports. They do not, because the data plane
// takes these packets first.
type Bypassed struct {
	Ports []BypassedPort `json:"ports,omitempty"`
	Bans  []BypassedBan  `json:"bans,omitempty"`
	Error string         `json:"error,omitempty"` // why some rules could not be read
}

// BypassedPort is a port that the firewall would close to the public.
type BypassedPort struct {
	OpenPort
	Rules []string `json:"rules"` // as the firewall's program prints them
	// Admitted is the number of ranges that the rules accept. Allow has them, unless they are too many for a compose file.
	Admitted int            `json:"admitted"`
	Allow    []netip.Prefix `json:"allow,omitempty"`
	// ByDefault: only the default of INPUT closes the port. That default does not apply to Docker's ports either.
	ByDefault bool `json:"byDefault,omitempty"`
}

// BypassedBan has the rules of one chain that refuse some clients, and that the cluster does not block.
type BypassedBan struct {
	Tool  string         `json:"tool,omitempty"` // CrowdSec or Fail2ban; empty: an admin, or another program
	Rule  string         `json:"rule"`           // the first one
	Count int            `json:"count"`          // of ranges
	First []netip.Prefix `json:"first"`          // some of them
}

// The values of BypassedBan.Tool.
const (
	CrowdSec = "CrowdSec"
	Fail2ban = "fail2ban"
)
