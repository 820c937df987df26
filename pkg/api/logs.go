package api

import "time"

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
	// Resume continues a stream that broke. It replaces Tail and Since.
	Resume *LogResume `json:",omitempty"`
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
}
