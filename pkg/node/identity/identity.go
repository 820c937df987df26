// Package identity keeps what a node must remember over a restart to be in its cluster
// again. File is the only writer of the node's identity (node.json) and of the keys that
// encrypt a manager's Raft state (raft/keys.json).
package identity

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/pki"
)

// Self is the part of an identity that stays the same while the node is a member.
type Self struct {
	Node      api.NodeID `json:"node"`
	ClusterID string     `json:"clusterID,omitempty"` // empty: the node is in no cluster
	Addr      netip.Addr `json:"addr,omitzero"`
	Pool      string     `json:"pool,omitempty"`
	VXLANPort uint16     `json:"vxlanPort,omitempty"` // zero: api.OverlayPort
	// APIPort and GossipPort are set if the node joined beside a Docker Swarm.
	APIPort    uint16 `json:"apiPort,omitempty"`
	GossipPort uint16 `json:"gossipPort,omitempty"`
}

// Identity is a node's identity. A copy shares its slices with the original: replace them,
// never change their elements.
type Identity struct {
	Self
	Role api.Role `json:"role,omitempty"`
	// GossipKey encrypts and decrypts gossip; OtherGossipKeys only decrypt, during a rotation.
	GossipKey       []byte   `json:"gossipKey,omitempty"`
	OtherGossipKeys [][]byte `json:"otherGossipKeys,omitempty"`
	Managers        []string `json:"managers,omitempty"` // API addresses
	// ElectionTimeout is the last known one; a manager starts Raft with it.
	ElectionTimeout time.Duration `json:"electionTimeout,omitempty"`
	// Epoch counts the recoveries of the Raft group. LeftBehind is the address of a manager in
	// a later epoch, whose group does not include this manager.
	Epoch      uint64 `json:"epoch,omitempty"`
	LeftBehind string `json:"leftBehind,omitempty"`
	// Begins is set while this manager recovers the Raft group, until the state says so.
	Begins *Recovery `json:"begins,omitempty"`
	// AwaitsVote: this manager may not be in the Raft group yet.
	AwaitsVote bool `json:"joining,omitempty"`
	// HasOldFiles: `orch leave` was interrupted. The next start removes the files of the
	// previous cluster.
	HasOldFiles bool `json:"forgets,omitempty"`
	// Attempt is the cluster that the node tries to join. If the daemon is killed meanwhile, the next
	// start removes the network of that cluster.
	Attempt *Self `json:"attempt,omitempty"`
	// Hardware is the machine on which the node last started.
	Hardware Hardware `json:"hardware,omitzero"`
	// Copy: another machine was seen running as this node, at Addr. This one starts only if it has that address.
	Copy bool `json:"copy,omitempty"`

	// Key is the node's private key (PKCS #8), replaced at every renewal of the certificate.
	// The certificates are X.509, DER.
	Key         []byte   `json:"key,omitempty"`
	Certificate []byte   `json:"certificate,omitempty"`
	Chain       [][]byte `json:"chain,omitempty"`
	Roots       [][]byte `json:"roots,omitempty"`

	// Sealed exists only in the file: Key, GossipKey and OtherGossipKeys, encrypted with the
	// ring of a manager with autolock.
	Sealed []byte     `json:"sealed,omitempty"`
	ring   *seal.Ring // nil: the secrets are in the clear

	credentials *pki.Credentials // made from the key and the certificates
}

// Recovery is what a manager must know after a crash during a recovery of the Raft group.
type Recovery struct {
	Before uint64    `json:"before"` // the epoch before the recovery
	Last   api.Index `json:"last"`   // the newest log entry before the recovery
	// Earlier is a recovery that had begun, and was not complete when this one began.
	Earlier *Recovery `json:"earlier,omitempty"`
}

// New returns the identity of a node that was never in a cluster.
func New() (Identity, error) {
	key, err := pki.NewKey(rand.Reader)
	return Identity{Self: Self{Node: api.NodeID(api.NewID(rand.Reader))}, Key: key}, err
}

// Member reports whether the node is in a cluster.
func (id *Identity) Member() bool { return id.ClusterID != "" }

// Credentials are what the node authenticates with; nil while it is in no cluster or locked.
func (id *Identity) Credentials() *pki.Credentials { return id.credentials }

// GossipRing returns the gossip keys. The first one encrypts.
func (id *Identity) GossipRing() [][]byte {
	return append([][]byte{id.GossipKey}, id.OtherGossipKeys...)
}

// Certify sets the node's key and certificates, and the role that the certificate names. A
// node that becomes a manager this way has yet to join the Raft group.
func (id *Identity) Certify(key []byte, issued api.Certificate) error {
	credentials, err := pki.NewCredentials(key, issued)
	if err != nil {
		return err
	}
	id.Key, id.Certificate, id.Chain, id.Roots, id.credentials = key, issued.Node, issued.Chain, issued.Roots, credentials
	if role := credentials.Identity.Role; role != id.Role {
		id.Role, id.AwaitsVote, id.Begins, id.ring = role, role == api.RoleManager, nil, nil
	}
	return nil
}

func (id *Identity) issued() api.Certificate {
	return api.Certificate{Node: id.Certificate, Chain: id.Chain, Roots: id.Roots}
}

// decode reads the content of node.json. A sealed identity has no credentials before open.
func decode(data []byte) (id Identity, err error) {
	if err := json.Unmarshal(data, &id); err != nil || id.Sealed != nil && id.Member() {
		return id, err
	}
	if id.Node == "" || len(id.Key) == 0 {
		return id, errors.New("it has no ID or no key")
	}
	if id.Member() {
		err = id.Certify(id.Key, id.issued())
	}
	return id, err
}

// secrets is the content of Identity.Sealed.
type secrets struct {
	Key, GossipKey  []byte
	OtherGossipKeys [][]byte
}

var sealContext = []byte("orch node identity")

// open decrypts a sealed identity.
func (id *Identity) open(ring *seal.Ring) error {
	if id.Sealed == nil {
		return nil
	}
	plain, err := ring.NewBox().Open(id.Sealed, sealContext)
	var kept secrets
	if err == nil {
		err = json.Unmarshal(plain, &kept)
	}
	if err == nil {
		err = id.Certify(kept.Key, id.issued())
	}
	if err != nil {
		return fmt.Errorf("decrypt the node's identity: %w", err)
	}
	id.GossipKey, id.OtherGossipKeys, id.Sealed, id.ring = kept.GossipKey, kept.OtherGossipKeys, nil, ring
	return nil
}

// encode returns the content of node.json. A worker's identity is never sealed: a worker has
// nothing to unlock.
func (id Identity) encode() ([]byte, error) {
	if id.ring != nil && id.Role == api.RoleManager {
		plain, err := json.Marshal(secrets{id.Key, id.GossipKey, id.OtherGossipKeys})
		if err != nil {
			return nil, err
		}
		id.Key, id.GossipKey, id.OtherGossipKeys = nil, nil, nil
		id.Sealed = id.ring.NewBox().Seal(plain, sealContext)
	}
	return json.MarshalIndent(id, "", "  ")
}
