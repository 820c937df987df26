package api

// RebootPlanRequest asks what reboots of nodes, one after the other, would cost.
type RebootPlanRequest struct {
	Nodes []NodeID `json:"nodes"`
	// Job stands for the arguments of the command. A run goes on where an earlier one with the same Job has stopped.
	Job string `json:"job"`
}

// RebootPlan has the turns that are left of a job.
type RebootPlan struct {
	Turns    []RebootTurn `json:"turns"`          // in order
	Done     []string     `json:"done,omitempty"` // the hostnames of the nodes that an earlier run has finished
	Warnings []string     `json:"warnings,omitempty"`
}

// RebootTurn is the reboot of one node.
type RebootTurn struct {
	Node     NodeID `json:"node"`
	Hostname string `json:"hostname"`
	// Costs are the results that no wait prevents.
	Costs []Risk `json:"costs,omitempty"`
	// Begun is set if an earlier run has not finished this turn. Boot is then as in its last RebootRequest.
	Begun bool   `json:"begun,omitempty"`
	Boot  string `json:"boot,omitempty"`
}

// RebootStep is a step of `orch cluster reboot`. Each step may be repeated.
type RebootStep string

const (
	RebootRenew    RebootStep = "renew"     // keeps other runs out for a while, as the next three do
	RebootTake     RebootStep = "take"      // drains the node when it may go, and follows the handover
	RebootReturn   RebootStep = "return"    // ends the drain, and follows the return of the protection
	RebootGiveBack RebootStep = "give-back" // ends the drain of a node that was not rebooted
	RebootPause    RebootStep = "pause"     // ends the run; another one may go on with the job
	RebootFinish   RebootStep = "finish"    // ends the run and its job
)

// RebootRequest takes a step of a run. The leader refuses it while another run is alive.
type RebootRequest struct {
	Run  string     `json:"run"` // a random ID
	Job  string     `json:"job"`
	Step RebootStep `json:"step"`
	Node NodeID     `json:"node,omitempty"`
	// Agreed has the costs that the user knows. RebootTake waits while the reboot has other serious ones.
	Agreed []RiskKey `json:"agreed,omitempty"`
	// Boot is the machine's boot ID. It comes with the last RebootTake, just before the reboot.
	Boot string `json:"boot,omitempty"`
}

// RebootProgress is the state of a step.
type RebootProgress struct {
	Waiting string `json:"waiting,omitempty"` // why the step is not done, as a sentence; empty: it is done
}

// RebootEffects says what the reboots that go as planned do to a service.
type RebootEffects struct {
	// Displaced: a reboot stops or replaces some tasks of the service, and no other task is missing.
	Displaced bool `json:"displaced,omitempty"`
	// LacksDependency: a service of its depends_on is down for a reboot, or has just returned.
	LacksDependency bool `json:"lacksDependency,omitempty"`
}
