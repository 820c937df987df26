package api

import "time"

// EventsRequest asks for the cluster's events.
type EventsRequest struct {
	// After is the last index that the caller has seen; 0: only new events.
	After Index `json:"after,omitempty"`
	// Since asks for past events too, as far as the manager keeps them. After takes precedence.
	Since time.Time `json:"since,omitzero"`

	// Audit also asks for records of the audit trail, as events of KindAudit. Only admins get them.
	Audit AuditScope `json:"audit,omitempty"`
	// AuditSince asks for the past records from this time on. Records have no index, so After does not apply to them.
	AuditSince time.Time `json:"auditSince,omitzero"`
}

// AuditScope selects records of the audit trail. The empty scope selects none.
type AuditScope string

const (
	AuditAccess AuditScope = "access" // the changes of users, members, keys, stores and the cluster's settings
	AuditAll    AuditScope = "all"
)

// KindAudit is the kind of an event that is a record of the audit trail. Its Name is a procedure, its What an
// AuditResult, and its Node the node that has answered the call.
const KindAudit Kind = "audit"

// AuditResult is what has become of a recorded call.
type AuditResult string

const (
	AuditDone    AuditResult = "done"
	AuditStarted AuditResult = "started" // a stream, such as that of exec; a second record follows if it fails
	AuditFailed  AuditResult = "failed"
	AuditRefused AuditResult = "refused" // the caller lacks the permission, or has exceeded a limit
	AuditUnknown AuditResult = "unknown" // the call was interrupted, and may have had its effect
)

// Events are the events up to an index, in order.
type Events struct {
	Index  Index          `json:"index"`
	Events []ClusterEvent `json:"events,omitempty"`
	Missed bool           `json:"missed,omitempty"` // earlier events are lost
	// Kept is set in the first answer to EventsRequest.Since if the manager has no events before
	// that time.
	Kept time.Time `json:"kept,omitzero"`
	// Audited is the manager's time, if the stream has the records that EventsRequest.Audit asks for.
	Audited time.Time `json:"audited,omitzero"`
}

// KindSecret and KindConfig are the kinds of a file's events.
const KindSecret, KindConfig = Kind(ClassSecret), Kind(ClassConfig)

// ClusterEvent is an event in the life of an object: a node, a service, a task, a network, a
// secret or a config.
type ClusterEvent struct {
	At   time.Time `json:"at"` // by the clock of the reporting manager
	Kind Kind      `json:"kind"`
	ID   string    `json:"id"`
	Name string    `json:"name"`
	Node string    `json:"node,omitempty"` // hostname of a task's node
	What string    `json:"what"`           // type of the event, for instance "failed"
	Why  string    `json:"why,omitempty"`  // for the user

	Service string `json:"service,omitempty"` // full name of a task's service
	Stack   string `json:"stack,omitempty"`   // the object's; empty: none
	// By is zero for the cluster's own changes.
	By Author `json:"by,omitzero"`
}
