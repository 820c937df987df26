package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
)

var (
	buildInfo   = describe("build_info", "Always 1.", "version")
	raftState   = describe("raft_state", "1 for this manager's present state, 0 for the others.", "state")
	raftTerm    = describe("raft_term", "This manager's Raft term.")
	raftApplied = describe("raft_applied_index", "Index of the newest entry applied to this manager's state.")
	raftCommit  = describe("raft_commit_index", "Index of the newest committed entry that this manager knows.")
	raftPeers   = describe("raft_peers", "Members of the Raft group.")
	viewIndex   = describe("view_index", "Index of the cluster state that this node knows.")
	nodes       = describe("nodes", "Nodes of the cluster by state.", "state")
	tasks       = describe("tasks", "Tasks on this node by state.", "service", "state")
	diskSize    = describe("disk_size_bytes", "Size of the file system with the data of orch or of the engine, without the space reserved for root.", "data", "path")
	diskFree    = describe("disk_free_bytes", "Free space on this file system.", "data", "path")
	nodeExpiry  = describe("node_certificate_expiry_timestamp_seconds", "When this node's certificate expires.")
	nodeLife    = describe("node_certificate_life_seconds", "How long this node's certificate was valid at its issue.")
)

// collectNode reads the state of this node.
func (s Sources) collectNode(ch chan<- prometheus.Metric) {
	ch <- gauge(buildInfo, 1, s.Version)
	expires, life := s.Certificate()
	ch <- timestamp(nodeExpiry, expires)
	ch <- gauge(nodeLife, life.Seconds())
	for data, disk := range s.Disks() {
		ch <- gauge(diskSize, float64(disk.Size), data, disk.Path)
		ch <- gauge(diskFree, float64(disk.Free), data, disk.Path)
	}
	if stats, ok := s.Raft(); ok {
		collectRaft(ch, stats)
	}
	if view := s.state(); view != nil {
		s.collectView(ch, view)
	}
}

func collectRaft(ch chan<- prometheus.Metric, s consensus.Stats) {
	for _, state := range []string{consensus.StateLeader, "follower", "candidate"} {
		ch <- flag(raftState, s.State == state, state)
	}
	ch <- gauge(raftTerm, float64(s.Term))
	ch <- gauge(raftApplied, float64(s.AppliedIndex))
	ch <- gauge(raftCommit, float64(s.CommitIndex))
	ch <- gauge(raftPeers, float64(len(s.Peers)))
}

func (s Sources) collectView(ch chan<- prometheus.Metric, view *api.Snapshot) {
	ch <- gauge(viewIndex, float64(view.Index))
	byState := map[api.NodeState]int{api.NodeReady: 0, api.NodeDown: 0}
	for _, n := range view.Nodes {
		byState[n.State]++
	}
	for state, n := range byState {
		ch <- gauge(nodes, float64(n), string(state))
	}
	type key struct {
		service string
		state   api.TaskState
	}
	counts := make(map[key]int)
	for _, t := range view.Tasks {
		if t.NodeID == s.Node {
			counts[key{t.ServiceName, t.Status.State}]++
		}
	}
	for k, n := range counts {
		ch <- gauge(tasks, float64(n), k.service, string(k.state))
	}
}
