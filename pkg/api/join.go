package api

import "time"

// JoinRequest makes this node join a cluster.
type JoinRequest struct {
	Token         string `json:"token"`                   // one of JoinTokens
	AdvertiseAddr string `json:"advertiseAddr,omitempty"` // empty: the source address of the route to the manager
}

// JoinResponse describes the node after it has joined.
type JoinResponse struct {
	NodeID  NodeID     `json:"nodeID"`
	Role    Role       `json:"role"`
	Blocked []Blocked  `json:"blocked,omitempty"` // needed traffic that the new member's own firewall drops
	InPool  *PoolFacts `json:"inPool,omitempty"`
	// BesideSwarm has the node's ports if its engine is in a Docker Swarm.
	BesideSwarm *NodePorts `json:"besideSwarm,omitempty"`
}

// JoinTokens are the tokens for new nodes, by role: TOKEN@HOST:PORT.
type JoinTokens struct {
	Worker  string `json:"worker"`
	Manager string `json:"manager"`
}

// RotateTokenRequest replaces a role's join token and revokes the old one.
type RotateTokenRequest struct {
	Role Role `json:"role"`
}

// AdmitRequest is a joining node's request to a manager.
type AdmitRequest struct {
	Secret       string `json:"secret"`                 // from the join token
	Node         Node   `json:"node"`                   // the manager sets Role and State
	Request      []byte `json:"request"`                // for the node's certificate: PKCS #10
	AnyVXLANPort bool   `json:"anyVXLANPort,omitempty"` // see For06
	// SwarmVXLANPort is the port that a Docker Swarm uses on the node; 0: there is no Swarm.
	SwarmVXLANPort uint16 `json:"swarmVXLANPort,omitempty"`
	// Used are networks that must not overlap the cluster's pool, at most MaxUsedNetworks.
	Used []UsedNetwork `json:"used,omitempty"`
}

// Certificate is an issued certificate with the certificates needed to use it: X.509, DER.
type Certificate struct {
	Node  []byte   `json:"node"`
	Chain [][]byte `json:"chain,omitempty"` // for peers that do not know the issuer yet
	Roots [][]byte `json:"roots"`           // the authorities to trust
}

// RenewRequest asks for a new certificate for the caller.
type RenewRequest struct {
	Request []byte `json:"request"` // PKCS #10
}

// AdmitResponse is what a node needs to become a member of the cluster.
type AdmitResponse struct {
	ClusterID   string      `json:"clusterID"`
	Role        Role        `json:"role"`
	Certificate Certificate `json:"certificate"`
	GossipKey   []byte      `json:"gossipKey"`
	// OtherGossipKeys only decrypt. They exist while the gossip key is replaced.
	OtherGossipKeys [][]byte       `json:"otherGossipKeys,omitempty"`
	Epoch           uint64         `json:"epoch,omitempty"` // see Group
	Pool            string         `json:"pool"`
	VXLANPort       uint16         `json:"vxlanPort,omitempty"`       // see Cluster
	Managers        []string       `json:"managers"`                  // API addresses
	ElectionTimeout time.Duration  `json:"electionTimeout,omitempty"` // for managers
	Protocol        ProtocolNumber `json:"protocol,omitempty"`        // the leader's
}

// AddToGroupRequest adds an admitted manager, whose Raft already answers, to the Raft group. It
// becomes a voter once it has caught up.
type AddToGroupRequest struct {
	Node NodeID `json:"node"`
}
