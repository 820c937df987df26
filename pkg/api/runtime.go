package api

import (
	"errors"
	"net/netip"
	"time"
)

// ErrRuntimeUnavailable is wrapped by errors of a container runtime that does not answer. They say
// nothing about the task; try the operation again.
var ErrRuntimeUnavailable = errors.New("container runtime unavailable")

// MissingProgramError says that a healthcheck has failed because its container lacks a program.
type MissingProgramError struct {
	Program string
}

func (e *MissingProgramError) Error() string { return "the container has no program " + e.Program }

// NameServer is the address of a task's name server inside its network namespace. Docker uses the same
// address, and configuration files refer to it (nginx: "resolver 127.0.0.11").
var NameServer = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// SandboxNet is the content of a task's network files. The sandbox needs it before its interface
// exists.
type SandboxNet struct {
	DNS    netip.Addr // name server; unset: none
	Search []string   // search domains, if the task has none of its own
	Addr   netip.Addr // of the task
	Node   netip.Addr // of the task's node, for HostEntry without an address
}

// ContainerPhase is the state of a task's application container.
type ContainerPhase string

const (
	ContainerNone    ContainerPhase = ""        // does not exist
	ContainerCreated ContainerPhase = "created" // has never run; Error is set if its start failed
	ContainerRunning ContainerPhase = "running"
	ContainerExited  ContainerPhase = "exited"
)

// ContainerHealth is the healthcheck's result for a running container.
type ContainerHealth string

const (
	HealthNone      ContainerHealth = "" // no healthcheck
	HealthStarting  ContainerHealth = "starting"
	HealthHealthy   ContainerHealth = "healthy"
	HealthUnhealthy ContainerHealth = "unhealthy"
	// HealthExcused: the runtime says unhealthy, but only because checks failed while a backup paused the task.
	// No event follows if the task then becomes unhealthy after all.
	HealthExcused ContainerHealth = "excused"
)

// ContainerState is the state of a task's containers in the node's runtime.
type ContainerState struct {
	// SandboxRunning: the network namespace exists. If it is gone while Phase is running, the task
	// has lost its network and must be replaced.
	SandboxRunning bool
	NetNS          string // path of the network namespace under /proc
	NetworkMode    NetworkMode

	// The application container.
	Phase            ContainerPhase
	Health           ContainerHealth
	HealthOutput     string // of the last probe, at most 4 KiB
	ContainerID      string
	AnonymousVolumes string       // as in TaskStatus
	Files            VolumeFiles  // of a running container
	ExposedPort      uint16       // as in TaskStatus
	Exposed          *[]PortRange // by the image; nil: none. A pointer, so that states can be compared
	Attended         bool         // this process has started it for a user
	Paused           bool         // by a backup; no event tells of the beginning or the end
	Secrets          SecretValues // for messages that quote the container's output

	// The healthcheck of a running container, which may be the image's.
	HealthFailures int           // failed probes in a row; those in the start period do not count
	HealthLacks    string        // the program that the last probe did not find; "": none
	StartPeriod    time.Duration // 0: none

	// Valid once Phase is exited.
	ExitCode   int
	OOMKilled  bool   // the kernel has killed a process, which need not be the main one
	Error      string // of the runtime, for the user; not the output
	StartedAt  time.Time
	FinishedAt time.Time
}
