// Package wire has the messages and paths that the gate shares with its machines.
package wire

import (
	"time"

	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// Request asks a machine to run a shell command, to read a file, or to carry out a call. Reading starts no
// process, so it works when memory is short.
type Request struct {
	ID      int
	Command string
	File    string
	Call    *Call
}

// Response answers the request with the same ID. ID 0 says that the machine has booted.
type Response struct {
	ID     int
	Output string
	Status blockdev.Status
	Error  string
}

// Call is a step of the daemon with the machine's copy of a volume.
type Call struct {
	Verb             Verb
	Volume, StateDir string
	Epoch            uint64
	SelfFlush        bool
	Patience         blockdev.Patience
	Second           string // IP address of the second copy's machine
}

// Verb says what a Call does.
type Verb string

// The verbs. The primary's machine gets all but MarkWhole.
const (
	Status    Verb = "status"
	Create    Verb = "create"
	Mount     Verb = "mount"
	Invite    Verb = "invite" // starts the second copy's process, and the join
	MarkWhole Verb = "mark-whole"
	GoAlone   Verb = "go-alone"
	Unmount   Verb = "unmount" // waits until the process has ended
	Clear     Verb = "clear"   // kills the process
	Remove    Verb = "remove"
)

// Progress is what one writer has done.
type Progress struct {
	Writes       int           // writes that have returned without an error
	LongestPause time.Duration // between two such writes
	Error        string        // why the writer has stopped
}

// The kinds of writers.
const (
	Flushed   = "flushed"   // appends a record and flushes it, like a database's log
	Buffered  = "buffered"  // replaces large files and never flushes
	Scattered = "scattered" // writes single blocks at random places and flushes them
)

// Orch is the product's program in a machine.
const Orch = "/usr/bin/orch"

// VolumeSize is in bytes. XFS needs 300 MB.
const VolumeSize = 400 << 20

// BufferedWrite is the size of one write of the buffered writer, in bytes.
const BufferedWrite = 256 << 10

// Acknowledged is the format of the writers' last line: the volume, and its flushed records.
const Acknowledged = "acknowledged on %s: %d"

// MountPoint returns where a volume's primary mounts it.
func MountPoint(volume string) string { return "/mnt/" + volume }

// ProgressFile returns the file with the Progress of a volume's writers, by kind, as JSON.
func ProgressFile(volume string) string { return "/run/" + volume + ".progress" }
