package api

import (
	"slices"
	"time"
)

// LogOptions selects a part of a task's output.
type LogOptions struct {
	Follow     bool      // continue until the task ends
	Tail       int       // number of last lines; 0: all
	Since      time.Time // zero: from the start
	Until      time.Time `json:",omitzero"` // zero: to the end
	Timestamps bool      // RFC 3339 with nanoseconds before each line
	Details    bool      `json:",omitempty"` // the log driver's labels and variables before each line
	// Access selects a front door's requests to the service with this full name, instead of all output.
	Access string `json:",omitempty"`
	// Grep selects the lines that match a regular expression. Tail then counts only these.
	Grep string `json:",omitempty"`
	// Resume continues a stream that broke. It replaces Tail and Since.
	Resume *LogResume `json:",omitempty"`
	// Batches lets the sender put many chunks into one message: see LogChunk.Batch. Version 0.6.0 ignores it.
	Batches bool `json:",omitempty"`
}

// LogResume tells a manager how far a caller has read a log. The caller drops the chunks that it gets again.
type LogResume struct {
	// Tail and Since are those of the first request, and Elapsed is its age. They apply to the tasks that Tasks lacks.
	Tail    int           `json:"tail,omitempty"`
	Since   time.Time     `json:"since,omitzero"`
	Elapsed time.Duration `json:"elapsed"`
	// Tasks has the time from which each task's output is needed, by the clock of its node.
	Tasks map[TaskID]time.Time `json:"tasks,omitempty"`
}

// ServiceLogsRequest asks for the output of a service's tasks, or of one task.
type ServiceLogsRequest struct {
	Service string     `json:"service"` // or a task
	Options LogOptions `json:"options"`
	// Access asks for the front door's log of requests to the service: lines with a DoorRequest.
	Access bool `json:"access,omitempty"`
	// Listed leaves out a service's tasks that the state has forgotten.
	Listed bool `json:"listed,omitempty"`
}

// StackLogsRequest asks for the output of a stack's tasks.
type StackLogsRequest struct {
	Stack    string     `json:"stack"`
	Services []string   `json:"services,omitempty"` // with or without the stack's name; none: all
	Options  LogOptions `json:"options"`
}

// TaskLogsRequest asks a node for the output of one of its tasks.
type TaskLogsRequest struct {
	Task    TaskID     `json:"task"`
	Options LogOptions `json:"options"`
}

// LogChunk is a part of a task's output.
type LogChunk struct {
	Task   string    `json:"task,omitempty"` // name
	TaskID TaskID    `json:"taskID,omitempty"`
	Node   string    `json:"node,omitempty"` // hostname
	Stderr bool      `json:"stderr,omitempty"`
	At     time.Time `json:"at,omitzero"` // by the node's clock; zero: unknown
	Data   []byte    `json:"data"`
	// Notice marks a message of orch about output that is missing. No filter may hide it.
	Notice bool `json:"notice,omitempty"`
	// Filtered confirms that the sender has applied LogOptions.Grep. Version 0.6.0 ignores that option.
	Filtered bool `json:"filtered,omitempty"`
	// Batch replaces all other fields. Only a caller that has set LogOptions.Batches gets it.
	Batch *LogBatch `json:"batch,omitempty"`
}

// LogBatch is a sequence of chunks.
type LogBatch struct {
	Sources []LogSource `json:"sources"`
	// Data follows the message's JSON and a line break, as it is: as JSON it would be most of a log's cost. Each chunk has
	// a head of three big-endian numbers, and then its data. The numbers are its index in Sources (32 bits), the size of
	// its data (32 bits), and its Unix time in nanoseconds (64 bits; 0: unknown).
	Data []byte `json:"-"`
}

// LogSource has the fields of a LogChunk that many chunks share.
type LogSource struct {
	Task     string `json:"task,omitempty"`
	TaskID   TaskID `json:"taskID,omitempty"`
	Node     string `json:"node,omitempty"`
	Stderr   bool   `json:"stderr,omitempty"`
	Notice   bool   `json:"notice,omitempty"`
	Filtered bool   `json:"filtered,omitempty"`
}

// The beginnings of the lines that a node puts in place of output that is gone.
const (
	LogCut         = "orch: earlier output was cut"
	LogCutEntirely = "orch: this task's output was cut entirely"
)

// WithStackLogs adds to the error for an unknown service or task where its output may still be.
func WithStackLogs(err error) error {
	if CodeOf(err) != CodeNotFound {
		return err
	}
	return Errorf(CodeNotFound, "%v. `orch stack logs STACK` also has the output of older tasks and removed services", err)
}

// KeptTasks is the number of ended tasks that the state keeps of a slot.
const KeptTasks = 5

// KeptLogDays is how long a node keeps the output of an ended task.
const KeptLogDays = 7

// KeptLogsRequest asks a node which output of ended tasks it has. The stack belongs to a service's identity: another
// stack may have had a service of the same name.
type KeptLogsRequest struct {
	Stack    string    `json:"stack"`              // empty: services without a stack
	Services []string  `json:"services,omitempty"` // full names; none: all
	Since    time.Time `json:"since,omitzero"`
	Until    time.Time `json:"until,omitzero"`
}

// Selects reports whether the request asks for a part of a log.
func (r *KeptLogsRequest) Selects(log *KeptLog) bool {
	named := len(r.Services) == 0 || slices.Contains(r.Services, log.Service)
	inTime := !log.Ended.Before(r.Since) && (r.Until.IsZero() || !log.Started.After(r.Until))
	return log.Stack == r.Stack && named && inTime
}

// KeptLogs is a node's answer to a KeptLogsRequest.
type KeptLogs struct {
	Logs []KeptLog `json:"logs,omitempty"`
	// Gone has an entry without a task for each service that has lost logs. Its times span all these logs.
	Gone []KeptLog `json:"gone,omitempty"`
}

// KeptLog describes the output of an ended task.
type KeptLog struct {
	Task    TaskID `json:"task,omitempty"`
	Stack   string `json:"stack,omitempty"`
	Service string `json:"service"` // full name
	Slot    int    `json:"slot,omitempty"`
	// All output is between Started and Ended, by the node's clock.
	Started time.Time `json:"started,omitzero"`
	Ended   time.Time `json:"ended"`
	// Empty says that the task has printed nothing, so nobody needs to ask for its output.
	Empty bool `json:"empty,omitempty"`
}
