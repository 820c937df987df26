package api

import "time"

// RiskKind says what the loss of a machine would cost. Kinds never change: compose files and scripts name them.
type RiskKind string

const (
	RiskDataLoss  RiskKind = "data-loss"  // data is gone, wholly or since its last backup
	RiskNoLeader  RiskKind = "no-leader"  // too few managers are left
	RiskOutage    RiskKind = "outage"     // a service or an address is down until the machine returns
	RiskStoreLoss RiskKind = "store-loss" // a store of backups is on the machine

	RiskNoBackup      RiskKind = "no-backup"      // data would not outlive several machines
	RiskNoAddress     RiskKind = "no-address"     // clients have no address that outlives a machine
	RiskUnnoticed     RiskKind = "unnoticed"      // nobody gets a notification
	RiskRestart       RiskKind = "restart"        // a service is down until it has started on another node
	RiskFewerReplicas RiskKind = "fewer-replicas" // a service goes on, but some of its replicas find no node
)

// RiskKinds returns all kinds, the worst first.
func RiskKinds() []RiskKind {
	return []RiskKind{RiskDataLoss, RiskNoLeader, RiskOutage, RiskStoreLoss, RiskNoBackup, RiskNoAddress, RiskUnnoticed, RiskRestart, RiskFewerReplicas}
}

// IsSerious reports whether a risk of this kind means that its machine must not go.
func (k RiskKind) IsSerious() bool {
	return k == RiskDataLoss || k == RiskNoLeader || k == RiskOutage || k == RiskStoreLoss
}

// AcceptRisksLabel is a label of a service. It lists the accepted risks, separated by commas. An entry is KIND, or
// KIND:VOLUME for one volume.
const AcceptRisksLabel = "orch.accept-risks"

// RiskKey says what is at risk. Two forecasts have the same key for the same risk.
type RiskKey struct {
	Kind    RiskKind `json:"kind"`
	Service string   `json:"service,omitempty"`
	Volume  string   `json:"volume,omitempty"` // a name, a node's path, or the mount points of anonymous volumes
	Address string   `json:"address,omitempty"`
	Store   string   `json:"store,omitempty"`
}

// Risk is a row of `orch risks`.
type Risk struct {
	RiskKey
	Stack string `json:"stack,omitempty"`
	// Nodes has the hostnames of the nodes whose loss alone has this result. It is empty if that takes several.
	Nodes []string `json:"nodes,omitempty"`
	// NodeIDs has the same nodes as Nodes, which may share a name.
	NodeIDs []NodeID `json:"nodeIDs,omitempty"`

	IfLost string `json:"ifLost"` // the machines, in words
	Then   string `json:"then"`
	Fix    string `json:"fix,omitempty"` // commands are in backquotes

	StaysDown bool `json:"staysDown,omitempty"` // Service has no serving task until the machine returns, or a user acts
	Passing   bool `json:"passing,omitempty"`   // the cluster is ending the risk by itself
	Accepted  bool `json:"accepted,omitempty"`  // see AcceptRisksLabel
}

// RisksRequest asks what the loss of each node would cost.
type RisksRequest struct {
	Stack string `json:"stack,omitempty"` // leaves out the risks of other stacks
	Node  string `json:"node,omitempty"`  // only the loss of this node: hostname, ID or unique ID prefix
	// Glance is for a summary beside other output. The manager may reuse the nodes' recent answers, and in a large
	// cluster a recent forecast.
	Glance bool `json:"glance,omitempty"`
}

// RiskReport is a forecast.
type RiskReport struct {
	At    time.Time  `json:"at"`
	Risks []Risk     `json:"risks"` // the worst first
	Nodes []NodeRisk `json:"nodes"` // by hostname
	// Unknown has the questions about this cluster that the forecast could not answer.
	Unknown []OpenQuestion `json:"unknown,omitempty"`
	// NoQuorum is set if too few managers are left already.
	NoQuorum bool `json:"noQuorum,omitempty"`
	// Down names the services that should have a running task, and have none. No node may go then.
	Down []string `json:"down,omitempty"`
}

// NodeRisk sums up the loss of one node, without the accepted risks.
type NodeRisk struct {
	ID       NodeID `json:"id"`
	Hostname string `json:"hostname"`
	// Worst leaves out the kinds that the cluster's setup causes for all nodes alike.
	Worst RiskKind `json:"worst,omitempty"`
	// MayGo is set if the forecast is complete, has no serious risk, and no service is down.
	MayGo bool `json:"mayGo"`
	// Partial is set if the loss takes too many steps to foresee them all.
	Partial bool `json:"partial,omitempty"`
}

// OpenQuestion is something that a forecast does not know.
type OpenQuestion struct {
	Stack string `json:"stack,omitempty"`
	Text  string `json:"text"` // follows "orch cannot know"
}

// RiskOverride is a compose file that protects a stack, if it is deployed on top of the stack's own files.
type RiskOverride struct {
	YAML string `json:"yaml"`
}
