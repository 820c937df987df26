package api

import "time"

// WhyRequest asks `orch why` about a task, a service or a node.
type WhyRequest struct {
	Name string `json:"name"` // of a task (SERVICE.SLOT), a service or a node; or an ID or unique ID prefix
}

// Why explains the state of a task, a service or a node.
type Why struct {
	Kind    Kind          `json:"kind"`
	ID      string        `json:"id"`
	Name    string        `json:"name"`
	State   string        `json:"state"` // one sentence
	Reasons []string      `json:"reasons,omitempty"`
	Filters []FilterCount `json:"filters,omitempty"` // why nodes do not suit a pending task, summed up
	Nodes   []NodeOpinion `json:"nodes,omitempty"`   // the same for each node
	History []Event       `json:"history,omitempty"` // of a task
	// Tasks are the newest of each slot of a service, or all on a node.
	Tasks    []Why            `json:"tasks,omitempty"`
	Services []ServiceOpinion `json:"services,omitempty"` // that could run on a node, but do not
	At       time.Time        `json:"at"`                 // by the manager's clock

	Code       ProblemCode `json:"code,omitempty"`       // of a service or a node
	ReasonCode ReasonCode  `json:"reasonCode,omitempty"` // of a task's reason, or else of its message
}

// FilterCount is the number of nodes that a scheduler filter refused.
type FilterCount struct {
	Filter string `json:"filter"`
	Nodes  int    `json:"nodes"`
	Reason string `json:"reason"`
}

// NodeOpinion says whether a node suits a task.
type NodeOpinion struct {
	Node   string `json:"node"`             // hostname
	Reason string `json:"reason,omitempty"` // predicate of the sentence "NODE ..."; empty: the node suits
}

// ServiceOpinion says whether a service's tasks suit a node.
type ServiceOpinion struct {
	Service string `json:"service"`
	Reason  string `json:"reason,omitempty"` // predicate of the sentence "NODE ..."; empty: the node suits
}

// RebalanceRequest spreads services evenly over the nodes.
type RebalanceRequest struct {
	Plan bool `json:"plan,omitempty"` // only list the moves
	// Singles also moves services with one replica, if they are start-first and have no writable mount.
	Singles bool `json:"singles,omitempty"`
}

// Rebalancing lists the moves, planned or started.
type Rebalancing struct {
	Moves   []TaskMove `json:"moves"`
	Busy    bool       `json:"busy,omitempty"`    // a rebalancing is in progress
	Singles bool       `json:"singles,omitempty"` // see For06
}

// TaskMove replaces a task by one on another node. The new task starts before the old one stops.
type TaskMove struct {
	Task string `json:"task"` // name
	ID   TaskID `json:"id"`
	From string `json:"from"` // hostname
	To   string `json:"to"`   // hostname
	Why  string `json:"why"`
}
