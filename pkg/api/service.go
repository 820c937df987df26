package api

import (
	"net/netip"
	"slices"
	"time"
)

// Service is a desired state: what to run, how many times, and how to reach it.
type Service struct {
	Meta  Meta        `json:"meta"`
	ID    ServiceID   `json:"id"`
	Stack string      `json:"stack,omitempty"`
	Spec  ServiceSpec `json:"spec"`

	// CreatedAt and UpdatedAt are when a user created the service and last changed its spec. Unset
	// for changes by version 0.1.
	CreatedAt time.Time `json:"createdAt,omitzero"`
	UpdatedAt time.Time `json:"updatedAt,omitzero"`

	// SpecVersion is the index of the last change to Spec.Task or Spec.Networks, set by the
	// store. Tasks made from an older version are outdated.
	SpecVersion Index `json:"specVersion"`

	// Previous is the spec that a rollback returns to. Nil before the first update and after a
	// rollback.
	Previous *ServiceSpec `json:"previous,omitempty"`
	// PreviousUndone: a rollback has led away from Previous, so only Docker's API returns to it.
	PreviousUndone bool `json:"previousUndone,omitempty"`
	// PreviousPorts is set if the ports have changed since the last update. A rollback then undoes only that.
	PreviousPorts *[]Port `json:"previousPorts,omitempty"`
	// Deployed is the spec of the stack's last deploy, if a user has changed the service since.
	Deployed *ServiceSpec `json:"deployed,omitempty"`
	// Update is the state of the last update; nil before the first.
	Update *UpdateStatus `json:"update,omitempty"`

	// NoDeps: the last change of the tasks does not wait for dependencies; see Passes.
	NoDeps bool `json:"noDeps,omitempty"`
	// Done has the slots in which the present version has completed before the leader returned the stack to it. They
	// count as complete, and get no task.
	Done []SlotKey `json:"done,omitempty"`
	// Rebalance: the service was scaled down, and the leader has yet to spread its tasks.
	Rebalance bool `json:"rebalance,omitempty"`

	// GaveRoutes: another stack has taken routes from the service since its last deploy. The front door stays
	// on its networks, for the requests that were under way.
	GaveRoutes bool `json:"gaveRoutes,omitempty"`

	// Vetted: a deploy has created or updated the service from files without a restricting key that orch ignores. Such a
	// key is then new if it appears, and is refused. Release 0.6.0 has deployed these keys with a warning.
	Vetted bool `json:"vetted,omitempty"`

	// SharedPaths are the node paths with the service's data that are on a network file system, in Spec and Previous.
	// The leader has asked the nodes.
	SharedPaths []string `json:"sharedPaths,omitempty"`

	// Refreshed is when the registry was last asked for the image, with PullRefresh.
	Refreshed time.Time `json:"refreshed,omitzero"`

	// VIP is the service's virtual IP, allocated by the leader.
	VIP netip.Addr `json:"vip,omitzero"`
	// Ports is Spec.Ports with all published ports allocated.
	Ports []Port `json:"ports,omitempty"`
	// Past holds the ports of replaced versions that still have tasks; see Target.
	Past []PastPorts `json:"past,omitempty"`
	// Kept has the addresses that slots keep for their next tasks, sorted by slot.
	Kept []KeptAddr `json:"keptAddrs,omitempty"`
	// HookRun is set by the leader if Spec.OnAddressChange is. An address hook gets no task without it.
	HookRun *HookRun `json:"hookRun,omitempty"`
	// Job is set by the leader if Spec.Job is.
	Job *JobState `json:"job,omitempty"`
}

// KeptAddr is the address of a slot's last task.
type KeptAddr struct {
	Slot int        `json:"slot,omitempty"`
	Node NodeID     `json:"node,omitempty"` // of a global service's slot
	Addr netip.Addr `json:"addr"`
}

// PastPorts is the value of Service.Ports at an earlier SpecVersion.
type PastPorts struct {
	SpecVersion Index  `json:"specVersion"`
	Ports       []Port `json:"ports,omitempty"`
	// HTTP has the routes of that version, with only their hosts, paths and ports.
	HTTP []HTTPRoute `json:"http,omitempty"`
}

// Target returns the port on which task t receives connections to p, one of s.Ports. It is 0 if
// the task is older than p. Published ports change at once, but an old task still listens where
// its own version did.
func (s *Service) Target(t *Task, p Port) uint16 {
	at := slices.IndexFunc(s.Past, func(past PastPorts) bool { return past.SpecVersion == t.SpecVersion })
	if at < 0 || t.SpecVersion == s.SpecVersion {
		return p.Target
	}
	had := s.Past[at].Ports
	for _, is := range []func(Port) bool{
		func(o Port) bool { return o.Published == p.Published && o.HostIP == p.HostIP },
		func(o Port) bool { return o.Target == p.Target }, // published under another number
	} {
		if i := slices.IndexFunc(had, func(o Port) bool { return o.Protocol == p.Protocol && is(o) }); i >= 0 {
			return had[i].Target
		}
	}
	return 0
}

// ServiceSpec is the user's description of a service.
type ServiceSpec struct {
	// Name is unique in the cluster: STACK_SERVICE for a service of a stack.
	Name string `json:"name"`
	// Alias is the name in the compose file. It resolves on the service's networks beside Name.
	Alias  string            `json:"alias,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`

	Mode Mode `json:"mode"`
	// Replicas is the number of slots of a replicated service or job.
	Replicas int `json:"replicas"`
	// MaxConcurrent limits the tasks of a replicated job that run at the same time; 0: no limit.
	MaxConcurrent int `json:"maxConcurrent,omitempty"`
	// Job is nil unless the service is a job with triggers. A change starts no run.
	Job *JobSpec `json:"job,omitempty"`

	Task     TaskSpec `json:"task"`
	Networks []string `json:"networks,omitempty"` // names of Network objects
	// NetworkAliases are additional DNS names of the service, by network name.
	NetworkAliases map[string][]string `json:"networkAliases,omitempty"`
	// Links has names that resolve only for this service's tasks: full names of services, by alias.
	Links        map[string]string `json:"links,omitempty"`
	EndpointMode EndpointMode      `json:"endpointMode,omitempty"` // empty: EndpointVIP
	Ports        []Port            `json:"ports,omitempty"`
	HTTP         []HTTPRoute       `json:"http,omitempty"` // by host name; a change restarts no task
	Balance      Balance           `json:"balance,omitzero"`
	Return       Return            `json:"return,omitempty"` // of published ports; empty: Cluster.Return

	// Connections limits each client's new connections to the ports and routes. A change restarts no task.
	Connections Rate `json:"connections,omitzero"`
	// Exempt has the clients that no limit and no rate of the service applies to. A change restarts no task.
	Exempt Sources `json:"exempt,omitempty"`
	// Reach is nil if the tasks may call all that their networks allow. A change restarts no task.
	Reach *Reach `json:"reach,omitempty"`
	// Expose lists the ports on which the tasks serve other tasks. A new task gets time to open them. A change
	// restarts no task.
	Expose []PortRange `json:"expose,omitempty"`
	// ManyWriters lists the volumes that a task may write to together with the task that it replaces; see
	// Mount.Volume. A change restarts no task.
	ManyWriters []string `json:"manyWriters,omitempty"`
	// Backups has the policies of the service's volumes, sorted by volume. A change restarts no task.
	Backups []BackupPolicy `json:"backups,omitempty"`
	// OnAddressChange is nil unless the service is an address hook.
	OnAddressChange *AddressHook `json:"onAddressChange,omitempty"`
	// FailOnErrors is an explicit `fail_on_errors: true`, and IgnoreErrors an explicit `false`. With neither, errors
	// fail an update too: see FailsOnErrors. The explicit true also allows a rollback after Verdict.Unpaired.
	FailOnErrors bool `json:"failOnErrors,omitempty"`
	IgnoreErrors bool `json:"ignoreErrors,omitempty"`
	// Canary is nil unless updates begin with a canary. A change restarts no task.
	Canary *Canary `json:"canary,omitempty"`

	Placement Placement     `json:"placement"`
	Update    UpdateConfig  `json:"update"`
	Rollback  UpdateConfig  `json:"rollback"`
	Restart   RestartPolicy `json:"restart"`
	// ProgressDeadline is how long a new task may take to become available before its update
	// counts as failed; 0: DefaultProgressDeadline.
	ProgressDeadline time.Duration `json:"progressDeadline,omitempty"`

	// DependsOn lists services of the same stack that must reach a condition before the first
	// task of each version of this service starts.
	DependsOn []Dependency `json:"dependsOn,omitempty"`
	// PreStartStep is nil unless the service is a step of another service's pre_start.
	PreStartStep *PreStartStep `json:"preStartStep,omitempty"`
}

// ServedByAllNodes reports whether every node forwards clients to the service, by a port or a host name.
func (s *ServiceSpec) ServedByAllNodes() bool {
	return len(s.HTTP) > 0 || slices.ContainsFunc(s.Ports, func(p Port) bool { return !p.Host })
}

// TrimForRun removes the settings that a task of `orch run` does not get.
func (s *ServiceSpec) TrimForRun() { s.Ports, s.HTTP, s.Backups, s.Task.Hooks = nil, nil, nil, nil }

// EndpointMode is what a service's DNS names resolve to.
type EndpointMode string

const (
	EndpointVIP   EndpointMode = "vip"   // the virtual IP
	EndpointDNSRR EndpointMode = "dnsrr" // the addresses of the ready tasks; there is no virtual IP
	// EndpointNone goes with every NetworkMode: the tasks have no addresses. Managers that do not know
	// network modes refuse it.
	EndpointNone EndpointMode = "none"
)

// Mode determines a service's slots.
type Mode string

const (
	ModeReplicated Mode = "replicated" // Replicas slots, 1..N
	ModeGlobal     Mode = "global"     // one slot on each eligible node
	// Jobs end: a slot is complete once one of its tasks has succeeded.
	ModeReplicatedJob Mode = "replicated-job" // Replicas slots, 1..N
	ModeGlobalJob     Mode = "global-job"     // one slot on each eligible node
)

// Global reports whether the service has one slot on each eligible node.
func (m Mode) Global() bool { return m == ModeGlobal || m == ModeGlobalJob }

// Job reports whether the service's slots complete.
func (m Mode) Job() bool { return m == ModeReplicatedJob || m == ModeGlobalJob }

// Dependency is an entry of depends_on.
type Dependency struct {
	Service   string              `json:"service"` // full name
	Condition DependencyCondition `json:"condition"`
}

// DependencyCondition is the state that a dependency must reach.
type DependencyCondition string

const (
	DependencyStarted   DependencyCondition = "service_started"
	DependencyHealthy   DependencyCondition = "service_healthy"
	DependencyCompleted DependencyCondition = "service_completed_successfully"
)

// Placement limits where a service's tasks may run.
type Placement struct {
	Constraints []Constraint `json:"constraints,omitempty"`
	// Preferences are node attributes, for instance node.labels.rack. Tasks are spread evenly over
	// the values of the first attribute, then of the next.
	Preferences        []string `json:"preferences,omitempty"`
	MaxReplicasPerNode int      `json:"maxReplicasPerNode,omitempty"`
	// Platforms are the image's platforms. Empty: any.
	Platforms []Platform `json:"platforms,omitempty"`
}

// Platform is an operating system and a processor architecture. An empty field matches any.
type Platform struct {
	OS   string `json:"os,omitempty"`
	Arch string `json:"arch,omitempty"` // as Go spells it
}

func (p Platform) String() string {
	switch {
	case p.OS == "":
		return p.Arch
	case p.Arch == "":
		return p.OS
	}
	return p.OS + "/" + p.Arch
}

// Constraint compares a node attribute, for instance node.role or node.labels.storage, with a
// value.
type Constraint struct {
	Key   string       `json:"key"`
	Op    ConstraintOp `json:"op"`
	Value string       `json:"value"`
}

// ConstraintOp is the comparison of a constraint.
type ConstraintOp string

const (
	OpEqual    ConstraintOp = "=="
	OpNotEqual ConstraintOp = "!="
)

func (c Constraint) String() string { return c.Key + string(c.Op) + c.Value }

// RestartCondition says which ended tasks are replaced.
type RestartCondition string

const (
	RestartAny       RestartCondition = "any"
	RestartOnFailure RestartCondition = "on-failure"
	RestartNone      RestartCondition = "none"
)

// RestartPolicy applies when a task ends by itself.
type RestartPolicy struct {
	Condition RestartCondition `json:"condition"`
	// Delay precedes every restart in a row but the first, which is immediate.
	Delay time.Duration `json:"delay"`
	// DelayGiven tells a user's delay from DefaultRestartDelay if both are equal; see SetDelay.
	DelayGiven bool `json:"delayGiven,omitempty"`
	// MaxAttempts is the number of restarts within Window; 0: no limit.
	MaxAttempts int           `json:"maxAttempts,omitempty"`
	Window      time.Duration `json:"window,omitempty"`
}

// TaskSpec is everything the container runtime needs to run a task.
type TaskSpec struct {
	Image string `json:"image"`
	// Pin identifies the content of Image at deploy.
	Pin ImagePin `json:"pin,omitzero"`
	// RegistryAuth is for pulling Image. Only managers and nodes that could run the task receive it; no
	// command shows it.
	RegistryAuth *RegistryAuth `json:"registryAuth,omitempty"`

	Entrypoint []string          `json:"entrypoint,omitempty"` // nil: the image's; one empty string: none
	Command    []string          `json:"command,omitempty"`    // nil: the image's
	Env        []string          `json:"env,omitempty"`        // KEY=VALUE, or KEY to remove the image's variable; sorted
	User       string            `json:"user,omitempty"`
	WorkingDir string            `json:"workingDir,omitempty"`
	Hostname   string            `json:"hostname,omitempty"`
	Labels     map[string]string `json:"labels,omitempty"` // of the container
	Mounts     []Mount           `json:"mounts,omitempty"`
	Files      []FileRef         `json:"files,omitempty"`  // secrets and configs
	Health     *Healthcheck      `json:"health,omitempty"` // nil: the image's
	Limits     Resources         `json:"limits"`
	// Reservations are set aside on the node by the scheduler.
	Reservations Resources `json:"reservations"`
	Init         bool      `json:"init,omitempty"`
	ReadOnly     bool      `json:"readOnly,omitempty"`
	CapAdd       []string  `json:"capAdd,omitempty"`
	CapDrop      []string  `json:"capDrop,omitempty"`
	StopSignal   string    `json:"stopSignal,omitempty"`
	// StopGrace limits two waits: for open connections before the stop signal, and for the
	// process before SIGKILL.
	StopGrace time.Duration `json:"stopGrace"`
	// Hooks run around the task's program; nil: none.
	Hooks *Hooks `json:"hooks,omitempty"`
	// Log configures the engine's log driver; nil: the engine's default.
	Log *LogConfig `json:"log,omitempty"`
	// Container holds rare engine options; nil: none.
	Container *ContainerOptions `json:"container,omitempty"`
	// Singleton: two tasks of the service never run at the same time, not even during a network
	// partition; see Cluster.FenceLease.
	Singleton bool `json:"singleton,omitempty"`
	// NetworkMode is empty for tasks with addresses of their own.
	NetworkMode NetworkMode `json:"networkMode,omitempty"`
	// Attended is the program of `orch run`, instead of Entrypoint and Command; nil: an ordinary task.
	Attended *Attended `json:"attended,omitempty"`
	// Door: the task is a front door. It runs the node's own program, and Image only names the version.
	Door bool `json:"door,omitempty"`
	// ClusterSocket: bind mounts of the engine's socket get orch's Docker socket instead. It is set only if there
	// is such a mount.
	ClusterSocket bool `json:"clusterSocket,omitempty"`
	// Forced is raised to replace all tasks although nothing else has changed. A job then runs again.
	Forced int `json:"forced,omitempty"`
}

// LogConfig configures the engine's logging of a task's output.
type LogConfig struct {
	Driver  string            `json:"driver,omitempty"` // empty: the engine's default
	Options map[string]string `json:"options,omitempty"`
}

// MountType is the type of a mount's source.
type MountType string

const (
	MountVolume MountType = "volume" // a named volume of the engine
	MountBind   MountType = "bind"   // a path on the node
	MountTmpfs  MountType = "tmpfs"
)

// Mount is a file system mounted into a task.
type Mount struct {
	Type     MountType `json:"type"`
	Source   string    `json:"source,omitempty"` // volume name (STACK_NAME) or path
	Target   string    `json:"target"`
	ReadOnly bool      `json:"readOnly,omitempty"`
	Driver   string    `json:"driver,omitempty"` // of a volume; empty: local
	// DriverOptions and Labels are used when the engine creates the volume.
	DriverOptions map[string]string `json:"driverOptions,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"`
	NoCopy        bool              `json:"noCopy,omitempty"`      // do not copy the image's files into a new volume
	Subpath       string            `json:"subpath,omitempty"`     // the mounted part of a volume; empty: all
	Propagation   string            `json:"propagation,omitempty"` // of a bind; empty: rprivate
	SizeBytes     int64             `json:"sizeBytes,omitempty"`   // of a tmpfs; 0: limited by memory
	Mode          uint32            `json:"mode,omitempty"`        // of a tmpfs; 0: 1777
	Options       []string          `json:"options,omitempty"`     // of a tmpfs, besides the above: exec or noexec comes first; nil: see Same
	// Shared volumes have the same content on every node, so their tasks may run anywhere.
	Shared bool `json:"shared,omitempty"`
}

// Healthcheck is a probe run inside the task. Zero fields take the defaults: 30 s interval, 30 s
// timeout, 3 retries, no start period, 5 s start interval.
type Healthcheck struct {
	// Test is as in a compose file: {"CMD", arg...}, {"CMD-SHELL", line} or {"NONE"}.
	Test          []string      `json:"test,omitempty"`
	Interval      time.Duration `json:"interval,omitempty"`
	Timeout       time.Duration `json:"timeout,omitempty"`
	Retries       int           `json:"retries,omitempty"`
	StartPeriod   time.Duration `json:"startPeriod,omitempty"`
	StartInterval time.Duration `json:"startInterval,omitempty"` // the interval during StartPeriod
}

// Disabled reports whether the healthcheck is explicitly switched off.
func (h *Healthcheck) Disabled() bool {
	return h != nil && len(h.Test) > 0 && h.Test[0] == "NONE"
}

// Resources are amounts of a node's capacity. Zero: not given.
type Resources struct {
	NanoCPUs    int64 `json:"nanoCPUs,omitempty"` // billionths of a CPU
	MemoryBytes int64 `json:"memoryBytes,omitempty"`
	Pids        int64 `json:"pids,omitempty"`
	// Generic are amounts of the engine's generic resources, by kind.
	Generic map[string]int64 `json:"generic,omitempty"`
}
