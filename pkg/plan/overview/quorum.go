package overview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// NoLeader describes managers without a leader. Missing names the managers that do not respond. A count of
// 0 managers means that the count is unknown. Disks are the managers that cannot store changes.
func NoLeader(managers int, missing []string, disks ...api.BrokenDisk) Problem {
	p := Problem{Kind: api.KindCluster, Name: "cluster", State: "no leader", Cause: CauseQuorum, Code: api.ProblemNoLeader}
	missing = slices.DeleteFunc(slices.Clone(missing), func(name string) bool { // a manager that reports its disk does respond
		return slices.ContainsFunc(disks, func(d api.BrokenDisk) bool { return d.Hostname == name })
	})
	needed := api.Quorum(managers)
	lacking := needed - (managers - len(missing))
	switch {
	case managers == 0:
		p.Why = "no quorum, or no manager is reachable: none has answered since this node started"
		p.Do = "start a majority of the managers; `orch doctor` on a manager names the missing ones"
	case lacking <= 0 && lacking+len(disks) > 0:
		p.Why, p.Do = "no quorum: "+api.DescribeDisks(disks, missing), diskAdvice(disks, missing)
	case lacking <= 0:
		p.Why = fmt.Sprintf("%d of %d managers answer, enough for a quorum, but no leader does", managers-len(missing), managers)
		p.Do = "wait a few seconds for an election; if that fails, `orch doctor` on a manager tests their network and disks"
	default:
		p.Why = fmt.Sprintf("no quorum: %d of %s needed, %d up; missing: %s", needed, Counted(managers, "manager"), managers-len(missing), strings.Join(missing, ", "))
		start, lost := Enumerate(missing, "or"), "if they are lost for good, `orch cluster recover` on a remaining manager"
		if lacking > 1 {
			start = fmt.Sprintf("%d of %s", lacking, Enumerate(missing, "and"))
		}
		if len(missing) == managers {
			lost = "if no manager is left, `orch cluster restore` with a backup"
		}
		p.Do = "start " + start + ", or repair the network; " + lost
	}
	return p
}

// diskAdvice lists the steps that each add a manager to the quorum.
func diskAdvice(disks []api.BrokenDisk, missing []string) string {
	var steps []string
	for _, d := range disks {
		if d.Fault == api.DiskFull {
			steps = append(steps, "free some space on "+d.Hostname)
		} else {
			steps = append(steps, "repair the disk of "+d.Hostname)
		}
	}
	for _, name := range missing {
		steps = append(steps, "start "+name)
	}
	return Enumerate(steps, "or") + "; the cluster continues by itself when a majority of the managers can write"
}

// NoLeaderOf is like NoLeader, but uses one node's own information. It returns nothing if the node has a
// leader.
func NoLeaderOf(info *api.Info) []Problem {
	if !info.NoLeader || info.Refused != "" {
		return nil
	}
	return []Problem{NoLeader(info.Managers, info.ManagersDown, info.BrokenDisks...)}
}

// HasLeader reports whether the asked manager knows a leader.
func (c *Cluster) HasLeader() bool {
	return slices.ContainsFunc(c.Nodes, func(n api.NodeEntry) bool { return n.Leader })
}

// Observed returns the cluster as users should see it. With a leader, that is c. Without one, the stored
// state is not updated and may be from before a power cut. Then only nodes that answer count as ready,
// and only tasks that these nodes have just measured count as running.
func Observed(c *Cluster) *Cluster {
	if c.HasLeader() {
		return c
	}
	seen, usage := *c, api.ClusterUsage{}
	if c.Usage != nil {
		usage = *c.Usage
	}
	usage.Nodes, usage.Services = slices.Clone(usage.Nodes), slices.Clone(usage.Services)
	seen.Nodes, seen.Services, seen.Usage = slices.Clone(c.Nodes), slices.Clone(c.Services), &usage
	for i := range usage.Nodes {
		u := &usage.Nodes[i]
		u.Tasks -= u.Ended
		at := slices.IndexFunc(seen.Nodes, func(n api.NodeEntry) bool { return n.ID == u.ID })
		if at >= 0 && u.Error == "" {
			seen.Nodes[at].State = api.NodeReady
		} else if at >= 0 && u.Silent {
			seen.Nodes[at].State = api.NodeDown
		}
	}
	measured := make(map[api.ServiceID]api.ServiceUsage, len(usage.Services))
	for i, u := range usage.Services {
		measured[u.ID] = u
		usage.Services[i].Tasks -= u.Ended + u.Unmeasured
	}
	seen.doubts = make(map[api.ServiceID]doubt)
	for i := range seen.Services {
		s := &seen.Services[i]
		u, ok := measured[s.ID]
		if !ok {
			u = api.ServiceUsage{Tasks: s.Status.Running, Unmeasured: s.Status.Running}
		}
		doubted := max(0, s.Status.Running-(u.Tasks-u.Ended-u.Unmeasured))
		s.Status.Running -= doubted
		s.Status.UpToDate = max(0, s.Status.UpToDate-doubted) // otherwise they would count as workers between two runs
		seen.doubts[s.ID] = doubt{running: u.Tasks - u.Ended - u.Unmeasured, ended: u.Ended, unknown: u.Unmeasured}
	}
	return &seen
}

// doubt divides the tasks that run according to a state without a leader.
type doubt struct{ running, ended, unknown int }

// String describes the tasks that are not known to run; "" if there are none.
func (d doubt) String() string {
	var parts []string
	if d.ended > 0 {
		parts = append(parts, Counted(d.ended, "task")+" stopped")
	}
	if d.unknown > 0 {
		parts = append(parts, Counted(d.unknown, "task")+" unknown (no answer from the node)")
	}
	return strings.Join(parts, ", ")
}

// leaderProblems says which managers are missing, and what runs without them.
func leaderProblems(c *Cluster) []Problem {
	var managers int
	var missing []string
	var disks []api.BrokenDisk
	for _, n := range c.Nodes {
		if n.Voter && n.DiskFault != "" {
			disks = append(disks, api.BrokenDisk{Hostname: n.Hostname, Fault: n.DiskFault})
		}
		if n.Voter {
			managers++
		}
		if n.Voter && n.State != api.NodeReady {
			missing = append(missing, n.Hostname)
		}
	}
	var all doubt
	for _, d := range c.doubts {
		all = doubt{all.running + d.running, all.ended + d.ended, all.unknown + d.unknown}
	}
	problems := []Problem{NoLeader(managers, missing, disks...)}
	problems[0].Planned = c.rebootsTakeQuorum()
	if all.String() == "" {
		return problems
	}
	state := "nothing is known to run"
	if all.running > 0 {
		state = fmt.Sprintf("%d known to run", all.running)
	}
	return append(problems, Problem{
		Kind: api.KindCluster, Name: "tasks", State: state, Cause: CauseQuorum, Code: api.ProblemNoLeader,
		Why:     all.String() + "; without a leader, none is replaced or started after a reboot",
		Planned: problems[0].Planned, // a service that has lost other tasks has its own problem
	})
}

// rebootsTakeQuorum reports whether the managers that do not reboot are too few for a leader.
func (c *Cluster) rebootsTakeQuorum() bool {
	var managers, rebooting int
	for _, n := range c.Nodes {
		if n.Voter {
			managers++
		}
		if n.Voter && n.Rebooting {
			rebooting++
		}
	}
	return rebooting > 0 && managers-rebooting < api.Quorum(managers)
}

// Alarm returns the problems of a cluster without a leader as one text; "" if it has a leader.
func Alarm(problems []Problem) string {
	var sentences []string
	for _, p := range problems {
		if p.Cause != CauseQuorum || p.Kind != api.KindCluster {
			continue
		}
		sentences = append(sentences, strings.ToUpper(p.Name[:1])+p.Name[1:]+", "+p.State+": "+p.Why+".")
		if p.Do != "" {
			sentences = append(sentences, "To do: "+p.Do+".")
		}
	}
	return strings.Join(sentences, " ")
}

// Measured reports whether a service of c has figures: it has no task, or one on a node that answers.
func Measured(c *Cluster, u *api.ServiceUsage) bool {
	if d, doubted := c.doubts[u.ID]; doubted {
		return d.unknown == 0 || d.running+d.ended > 0
	}
	return u.Unmeasured == 0 || u.Unmeasured < u.Tasks
}
