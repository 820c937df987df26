// Package reconcile plans the cluster's next step towards its desired state. The leader commits such
// steps (pkg/manager/leader), and pkg/plan/change runs them on a copy of the state to foresee what an edit does.
//
//	plan.go       runs the features' steps, pkg/plan/orchestrator (which tasks), pkg/plan/ipam (their addresses),
//	              then pkg/plan/scheduler (their nodes)
//	reachable.go  marks the new tasks that must not listen only on loopback
//	runs.go       deletes the abandoned services of `orch run`
//	authority.go  ends the replacement of the certificate authority
package reconcile
