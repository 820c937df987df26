package api

import (
	"net/netip"
	"time"
)

// Usage is the load of a task, a service or a node. Rates are averages between two samples.
type Usage struct {
	CPU    float64 `json:"cpu"`    // in cores: 1 is one busy core
	Memory int64   `json:"memory"` // bytes, without the file cache that the kernel can drop
	// Connections are open, through published ports and virtual IPs. NewConnections are per second.
	Connections    int     `json:"connections"`
	NewConnections float64 `json:"newConnections"`
	// Handshake is the mean duration of the TCP handshakes; 0: there was none.
	Handshake time.Duration `json:"handshake,omitempty"`
	// Requests per second come through the front door. Only services have them.
	Requests float64 `json:"requests,omitempty"`
	// Errors is the share of these requests with a 5xx response, 0 to 1. Median and P99 are their response times.
	Errors float64       `json:"errors,omitempty"`
	Median time.Duration `json:"median,omitempty"`
	P99    time.Duration `json:"p99,omitempty"`
}

// DiskUsage is the space on the file system of a directory.
type DiskUsage struct {
	Path string `json:"path"`
	Size int64  `json:"size"` // bytes
	Free int64  `json:"free"` // bytes that a process without root can still write
}

// Used returns the used share, 0 to 1.
func (d DiskUsage) Used() float64 {
	if d.Size <= 0 {
		return 0
	}
	return min(1-float64(d.Free)/float64(d.Size), 1)
}

// FullestDisk returns the disk with the largest used share.
func FullestDisk(disks []DiskUsage) (fullest DiskUsage) {
	for _, d := range disks {
		if d.Used() >= fullest.Used() {
			fullest = d
		}
	}
	return fullest
}

// UsageRequest asks for the present load of the cluster. Nodes and services are always included.
type UsageRequest struct {
	Tasks bool `json:"tasks,omitempty"` // include each running task
}

// ClusterUsage is the latest sample of the called manager. The lists are sorted by name.
type ClusterUsage struct {
	At       time.Time      `json:"at"` // by the manager's clock
	Nodes    []NodeUsage    `json:"nodes"`
	Services []ServiceUsage `json:"services"`
	Tasks    []TaskUsage    `json:"tasks,omitempty"`
	// Details adds to Services. It is apart, because programs may compare values of ServiceUsage.
	Details map[ServiceID]ServiceDetail `json:"details,omitempty"`
}

// NodeUsage is the load of a whole machine, including processes that are not tasks. Its
// connections are those of its tasks.
type NodeUsage struct {
	ID   NodeID `json:"id"`
	Name string `json:"name"`
	Usage
	CPUs        int         `json:"cpus"`
	MemoryTotal int64       `json:"memoryTotal"`
	Disks       []DiskUsage `json:"disks,omitempty"`  // with the data of orch and of the Docker Engine
	Tasks       int         `json:"tasks"`            // running, according to the cluster's state
	Ended       int         `json:"ended,omitempty"`  // those of Tasks that have no process on the node
	Error       string      `json:"error,omitempty"`  // why the node has no figures
	Silent      bool        `json:"silent,omitempty"` // it has none because it does not answer
}

// ServiceUsage is the load of a service's tasks together.
type ServiceUsage struct {
	ID   ServiceID `json:"id"`
	Name string    `json:"name"`
	Usage
	Tasks int `json:"tasks"` // running, according to the cluster's state
	// Unmeasured counts the running tasks on nodes without figures. Their CPU and memory are missing.
	Unmeasured int `json:"unmeasured,omitempty"`
	// Ended counts those of Tasks whose nodes have figures, but no process of the task.
	Ended int `json:"ended,omitempty"`
}

// ServiceDetail has the parts of a service's load.
type ServiceDetail struct {
	// Versions splits the load while tasks of several versions run, oldest first.
	Versions []VersionUsage `json:"versions,omitempty"`
	// Version is the Task.SpecVersion of all tasks, if Versions is empty.
	Version Index `json:"version,omitempty"`
	// Responses are the counts behind Errors, Median and P99. They stay on the manager, for its history.
	Responses Responses `json:"-"`
}

// VersionUsage is the load of a service's tasks with one Task.SpecVersion.
type VersionUsage struct {
	Version Index  `json:"version"`
	Current bool   `json:"current,omitempty"` // the service's SpecVersion
	Image   string `json:"image"`
	Usage
	Tasks     int       `json:"tasks"` // running
	Responses Responses `json:"-"`     // see ServiceDetail
}

// TaskUsage is the load of a running task.
type TaskUsage struct {
	ID      TaskID `json:"id"`
	Name    string `json:"name"`
	Service string `json:"service"`
	Node    string `json:"node"` // hostname
	Usage
	MemoryLimit int64 `json:"memoryLimit,omitempty"` // 0: none
}

// HistoryRequest asks for the past load of nodes or services. The called manager answers from its
// own files, also for nodes that are down.
type HistoryRequest struct {
	Kind  Kind          `json:"kind"`            // KindNode or KindService
	Names []string      `json:"names,omitempty"` // hostnames, or full names of services; none: all
	Span  time.Duration `json:"span"`            // back from now; at most MaxHistory
	// Versions asks for a series for each version of a service, instead of one for the service. A version has
	// points while it gets requests by host name, or runs beside another version.
	Versions bool `json:"versions,omitempty"`
}

// MaxHistory is how long managers keep the load of nodes and services.
const MaxHistory = 7 * 24 * time.Hour

// History is the past load in equal steps.
type History struct {
	Step   time.Duration `json:"step"`
	Series []Series      `json:"series"` // sorted by name and version
}

// Series is the past load of a node or a service, oldest first. Steps without a sample have no
// point.
type Series struct {
	Name    string  `json:"name"`
	Version Index   `json:"version,omitempty"` // see HistoryRequest.Versions
	Points  []Point `json:"points"`
}

// Point is the mean load during a step.
type Point struct {
	At time.Time `json:"at"` // the start of the step
	Usage
	Disk  float64 `json:"disk,omitempty"`  // of a node: used share of its fullest disk, 0 to 1
	Tasks float64 `json:"tasks,omitempty"` // running
}

// LoadRequest asks a node for its load.
type LoadRequest struct {
	Span time.Duration `json:"span"` // back from now; the node chooses the nearest span that it has
}

// Load is what a node has measured during a span that has just ended.
type Load struct {
	Span        time.Duration       `json:"span"`
	Machine     Consumed            `json:"machine"`
	CPUs        int                 `json:"cpus"`
	MemoryTotal int64               `json:"memoryTotal"`
	Disks       []DiskUsage         `json:"disks,omitempty"`
	Tasks       map[TaskID]Consumed `json:"tasks,omitempty"`
	// Traffic has the connections that entered the cluster at this node, by the address of their
	// task on any node. Tasks without traffic are left out.
	Traffic map[netip.Addr]Traffic `json:"traffic,omitempty"`
	// Requests has the requests per second to this node's front doors, by the full name of their service.
	Requests map[string]float64 `json:"requests,omitempty"`
	// Responses were sent to these requests during ResponseSpan, which is about 10 seconds whatever Span is.
	Responses    []TaskResponses `json:"responses,omitempty"`
	ResponseSpan time.Duration   `json:"responseSpan,omitempty"`
}

// Consumed is the CPU time during a span, and the bytes of memory at its end.
type Consumed struct {
	CPU    time.Duration `json:"cpu"`
	Memory int64         `json:"memory"`
}

// Traffic counts connections during a span. The JSON names are short, because every node may
// report every task of the cluster.
type Traffic struct {
	Open          uint32        `json:"o,omitempty"` // at the end of the span
	New           uint64        `json:"n,omitempty"`
	Handshakes    uint64        `json:"h,omitempty"`
	HandshakeTime time.Duration `json:"t,omitempty"` // of all handshakes together
}
