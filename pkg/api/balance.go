package api

import (
	"strconv"
	"time"
)

// Balance says how new flows to a service are distributed over its tasks. It applies to the
// virtual IP and to published ports.
type Balance struct {
	Affinity Affinity `json:"affinity,omitempty"` // empty: each flow is distributed by itself
	// Local prefers tasks on the node that a flow enters at.
	Local bool `json:"local,omitempty"`
	// KeepOutliers: a task that does much worse than the others still gets its share. It applies to routes too.
	KeepOutliers bool `json:"keepOutliers,omitempty"`
	// SlowStart is the time in which a new task's share grows to the full one. It applies to routes too.
	SlowStart time.Duration `json:"slowStart,omitempty"`
	// ClientWait applies to routes too.
	ClientWait ClientWait `json:"clientWait,omitempty"`
}

// ClientWait is how long new clients wait for a service's next task. Zero stands for DefaultClientWait.
type ClientWait time.Duration

const (
	// NoClientWait has clients refused at once.
	NoClientWait ClientWait = -1

	DefaultClientWait = 30 * time.Second
	// MaxClientWait is about the time after which a Linux client gives up its connection.
	MaxClientWait = 2 * time.Minute
)

// Limit returns the longest wait, 0 for none.
func (w ClientWait) Limit() time.Duration {
	if w == 0 {
		return DefaultClientWait
	}
	return max(time.Duration(w), 0)
}

func (w ClientWait) String() string { return w.Limit().String() }

// MaxSlowStart is the longest Balance.SlowStart.
const MaxSlowStart = time.Hour

// IsOnTrial reports whether an update is judged by what the task's clients get. The task must then keep its clients,
// however badly it serves them.
func (s *Service) IsOnTrial(t *Task) bool {
	judged := s.Spec.FailsOnErrors() && s.Update.Running() && !s.Update.IsRollback()
	return s.IsCanary(t) || judged && t.SpecVersion == s.SpecVersion
}

// Affinity says which flows of a service go to the same task.
type Affinity string

// AffinityClient: all flows from one address, as long as their task serves.
const AffinityClient Affinity = "client"

// WeightLabel is the node label for the share of new flows that each task on the node gets,
// relative to tasks on other nodes: 1 to 256.
const WeightLabel = "orch.weight"

// Weight returns the value of WeightLabel, or 1 if it is missing or invalid.
func (n *Node) Weight() uint16 {
	if weight, err := strconv.ParseUint(n.Labels[WeightLabel], 10, 16); err == nil && weight >= 1 && weight <= 256 {
		return uint16(weight)
	}
	return 1
}
