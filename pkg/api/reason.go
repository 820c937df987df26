package api

import "strings"

// ReasonCode classifies a text that is stored for users: Task.Reason, Task.Moving, the Message of a task or an update,
// or an event of a task. Programs branch on the code, never on the text.
//
// The code is stored as the text's first words, in the states of all
// releases. So these words never change. The words after them may.
type ReasonCode string

const (
	ReasonNoNode     ReasonCode = "no-suitable-node"
	ReasonNoAddress  ReasonCode = "no-free-address"
	ReasonWaiting    ReasonCode = "waiting" // for another service, for a volume, or for room
	ReasonPlaced     ReasonCode = "placed"
	ReasonKept       ReasonCode = "kept"       // it should be replaced, but no node would take its successor
	ReasonStopsLast  ReasonCode = "stops-last" // the same, but its node is drained
	ReasonAwaitsRoom ReasonCode = "awaits-room"
	ReasonUpdated    ReasonCode = "updated"
	ReasonHandsOver  ReasonCode = "hands-over" // an update stops it early, because another task needs its volume
	ReasonRestarted  ReasonCode = "restarted"
	ReasonSlotAdded  ReasonCode = "slot-added" // it has ended, and a user has added its slot again, as by scaling from 0 to 1
	ReasonTimedOut   ReasonCode = "timed-out"
	ReasonUnhealthy  ReasonCode = "unhealthy"
	ReasonNoMemory   ReasonCode = "out-of-memory" // the kernel has killed it
	ReasonRequested  ReasonCode = "requested"     // a user has paused or rolled back an update
	ReasonToRelease  ReasonCode = "to-release"    // a user has rolled back the stack
	ReasonRebalanced ReasonCode = "rebalanced"    // it moves to spread its service
	ReasonReverted   ReasonCode = "reverted"      // an update has stopped, because a dependency was rolled back
)

// VolumeAwaited ends the reason of a task that stops because another task needs its volume.
const VolumeAwaited = "; the next task waits for its volume"

// AwaitsNode is the reason of a task whose predecessor is absent on an awaited node: see Node.IsAwaited.
func AwaitsNode(n *Node) string {
	return ReasonWaiting.Text(previousTask, n.Hostname, " ", n.WhyAwaited())
}

// AwaitsReport is the reason of a task that waits until a node that has returned reports on its absent tasks.
func AwaitsReport(n *Node) string { return ReasonWaiting.Text("node ", n.Hostname, reportOnAbsent) }

// AwaitsAbsent reports whether a reason is from AwaitsNode or AwaitsReport.
func AwaitsAbsent(reason string) bool {
	return strings.HasPrefix(reason, ReasonWaiting.Text(previousTask)) || strings.HasSuffix(reason, reportOnAbsent)
}

// AwaitsMigration reports whether a reason is from Snapshot.WaitsForMigration.
func AwaitsMigration(reason string) bool {
	return strings.HasPrefix(reason, reasonWords[ReasonWaiting]+runningMigration)
}

const (
	runningMigration = "the end of the migration "
	previousTask     = "the previous task on "
	reportOnAbsent   = " to report which of its tasks still run"
)

// reasonWords has the first words of each code's texts.
var reasonWords = map[ReasonCode]string{
	ReasonNoNode:     "no suitable node: ",
	ReasonNoAddress:  "no free address in the pool ",
	ReasonWaiting:    "waits for ",
	ReasonPlaced:     "placed on ",
	ReasonKept:       "keeps running, because its next task would find ",
	ReasonStopsLast:  "stops after the node's other tasks, because its next task will find ",
	ReasonAwaitsRoom: AwaitsRoom,
	ReasonUpdated:    "the service was updated",
	ReasonHandsOver:  "the service was updated" + VolumeAwaited,
	ReasonRestarted:  RestartedByUser,
	ReasonSlotAdded:  "its slot was added again",
	ReasonTimedOut:   HookTimedOut,
	ReasonUnhealthy:  "unhealthy: ",
	ReasonNoMemory:   "out of memory",
	ReasonRequested:  "requested by a user",
	ReasonToRelease:  "to release ",
	ReasonRebalanced: "rebalanced: ",
	ReasonReverted:   "a dependency was rolled back: ",
}

// Text returns the text to store: the code's words, followed by the details.
func (c ReasonCode) Text(details ...string) string { return reasonWords[c] + strings.Join(details, "") }

// ReasonOf returns the code of a stored text, or "" if it has none. The longest matching words decide.
func ReasonOf(text string) (code ReasonCode) {
	if text == "" { // most tasks have no reason
		return ""
	}
	for other, words := range reasonWords {
		if strings.HasPrefix(text, words) && len(words) > len(reasonWords[code]) {
			code = other
		}
	}
	return code
}
