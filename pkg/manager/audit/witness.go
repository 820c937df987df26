package audit

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Witness returns the witness of a call. It is the function for rpc.Server.SetWitness.
func (t *Trail) Witness(in rpc.Incoming) rpc.Witness {
	c := &call{trail: t, Incoming: in}
	if in.Caller.Role == api.RoleUser { // now, because the call may remove its own user
		c.Author.User = t.userName(in.Caller.Node)
	}
	return c
}

// Refuse records a refusal of the web UI, which turns some visitors away without a call of the API.
func (t *Trail) Refuse(by api.Author, action, why string) {
	t.record(Record{ID: api.NewID(rand.Reader), Class: Refusals, Owner: by.User, By: by, Procedure: action, Result: api.AuditRefused, Detail: why})
}

// userName returns the name of a user in the state, or "".
func (t *Trail) userName(id api.NodeID) string {
	if snap := t.cfg.State(); snap != nil && snap.Cluster != nil {
		if user := snap.Cluster.User(id); user != nil {
			return user.Name
		}
	}
	return ""
}

// call implements rpc.Witness.
type call struct {
	trail *Trail
	rpc.Incoming

	received bool    // this node has decoded the request
	opened   bool    // a stream has its record
	summary  summary // of the request
	id       string
}

// Received implements rpc.Witness.
func (c *call) Received(req any) {
	c.received, c.opened = true, false
	if !c.byUser() {
		return
	}
	c.summary = summarize(c.Procedure, req)
	switch {
	case c.summary.class == unrecorded:
	case c.summary.continues:
		c.id = digest(c.Procedure, c.owner(), c.Author.From, c.summary.detail)
	case c.Attempt.ID != "" && api.Procedures[c.Procedure].By == api.ByLeader:
		// The request counts too, so that a client cannot hide another one behind the same ID. The ID is random and
		// is stored nowhere, so the digest tells nothing about the request's secrets.
		if request, err := json.Marshal(req); err == nil {
			c.id = digest(c.Procedure, c.owner(), c.Attempt.ID, string(request))
		}
	}
}

// byUser reports whether a person or a program asks for the call. The other calls are the nodes' own work.
func (c *call) byUser() bool {
	if c.Caller.Local || c.Caller.Role == api.RoleUser {
		return true
	}
	switch p := api.Procedures[c.Procedure]; {
	case p.Access == api.AccessAdmin, p.Access == api.AccessViewer, p.Access == api.AccessAnyone:
		return true
	case p.By == api.ByNode, path.Dir(c.Procedure) == "/orch.agent": // a manager passes the author on while it works for a recorded call
		return false
	}
	return c.Author.User != "" // a manager has forwarded the call from its socket
}

// Opened implements rpc.Witness. A stream is recorded at once, because it may last for hours.
func (c *call) Opened() {
	c.opened = true
	c.record(c.summary.class, api.AuditStarted, "")
}

// Ended implements rpc.Witness. A record has only the code of an error, because its text may quote the request.
func (c *call) Ended(err error) {
	answer, _ := errors.AsType[*api.Error](err)
	switch code := api.CodeOf(err); {
	case code == api.CodeDenied && !c.received:
		c.Refused(err)
	case code == api.CodeDenied:
		c.record(Refusals, api.AuditRefused, "")
	case !c.received: // another manager has answered and recorded the call, or nothing has run
	case answer != nil && answer.NotDone: // the call is tried again
	case c.opened && (err == nil || interrupted(err)):
	case err == nil:
		c.record(c.summary.class, api.AuditDone, "")
	case interrupted(err):
		c.record(c.classAfter(err), api.AuditUnknown, "")
	default:
		c.record(c.classAfter(err), api.AuditFailed, "error: "+string(code))
	}
}

// classAfter returns the class of a call that has ended with an error. A rejected request has changed nothing, and
// even a viewer or a stranger can send many. So it shares the room and the limits of the refusals.
func (c *call) classAfter(err error) Class {
	mayHaveActed := interrupted(err) || api.CodeOf(err) == api.CodeInternal
	if c.summary.class == unrecorded || (mayHaveActed && !c.Caller.Anonymous()) {
		return c.summary.class
	}
	return Refusals
}

// interrupted reports whether a call has lost its client, its leader or a node.
func interrupted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || api.CodeOf(err) == api.CodeUnavailable
}

// Refused implements rpc.Witness. The request has not been read, so the error's text has nothing of it.
func (c *call) Refused(err error) { c.record(Refusals, api.AuditRefused, err.Error()) }

func (c *call) record(class Class, result api.AuditResult, why string) {
	if class == unrecorded {
		return
	}
	procedure := "Connect"
	if c.Procedure != "" {
		procedure = path.Base(c.Procedure)
	}
	c.trail.record(Record{
		ID: cmp.Or(c.id, api.NewID(rand.Reader)), Class: class, Owner: c.owner(), By: c.author(),
		Procedure: procedure, Result: result, Detail: list(shorten(c.summary.detail, maxDetail-maxName), why),
	})
}

// owner returns Record.Owner.
func (c *call) owner() string {
	if c.Caller.Role == api.RoleUser {
		return string(c.Caller.Node)
	}
	return cmp.Or(c.Author.User, string(c.Caller.Node))
}

// author returns the user and the source of the call.
func (c *call) author() api.Author {
	by, id := c.Author, c.Caller.Node
	switch {
	case c.Caller.Local:
		by.From = cmp.Or(by.From, c.trail.cfg.Hostname)
	case c.Caller.Role == api.RoleUser && by.User == "":
		by.User = cmp.Or(c.trail.formerName(id), string(id))
	case c.Caller.Role == api.RoleUser, c.Caller.Anonymous():
	case by.User == "":
		by.User = "node " + c.trail.nodeName(id)
	default:
		by.From = cmp.Or(by.From, c.trail.nodeName(id))
	}
	by.From = cmp.Or(by.From, c.Host)
	return by
}

// nodeName returns the hostname of a node, or the ID of a node that is not in the state.
func (t *Trail) nodeName(id api.NodeID) string {
	if snap := t.cfg.State(); snap != nil && snap.Nodes[id] != nil {
		return snap.Nodes[id].Hostname
	}
	return string(id)
}

// digest returns the ID for the records of one call.
func digest(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		_, _ = fmt.Fprintf(hash, "%d:%s", len(part), part) // a hash never fails
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
