package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

func forwarding(f *node) []Finding {
	switch {
	case !f.Forwarding:
		return []Finding{bad(Fail, "`sysctl -w net.ipv4.ip_forward=1`, and find out what turned it off", "net.ipv4.ip_forward is 0: tasks reach nothing outside the cluster, and published ports may not answer")}
	case slices.ContainsFunc(f.Blocked, intended):
		return []Finding{ok("on, and a rule for the tasks' devices in DOCKER-USER limits their calls to the outside")}
	case slices.ContainsFunc(f.Blocked, forTasks):
		return Firewall(slices.DeleteFunc(slices.Clone(f.Blocked), func(b api.Blocked) bool { return !forTasks(b) }))
	}
	if f.FirewallError != "" {
		return []Finding{ok("on; not tested whether the firewall lets tasks connect to the outside: %s", f.FirewallError)}
	}
	return []Finding{ok("on, and no firewall drops forwarded packets")}
}

// uplink checks whether published ports answer on the device of the default route. Distant
// clients most likely arrive there.
func uplink(f *node) []Finding {
	switch f.DefaultDevice {
	case "":
		return []Finding{ok("%s has the node's address; there is no single default route to compare with", f.Uplink)}
	case f.Uplink:
		return []Finding{ok("%s has the node's address and the default route", f.Uplink)}
	}
	if hasAttached(f, f.DefaultDevice, "uplink_tc") {
		return []Finding{ok("%s has the node's address; %s has the default route, and accepts clients, too", f.Uplink, f.DefaultDevice)}
	}
	return []Finding{bad(Warn, fmt.Sprintf("nothing, if all clients arrive on %s; otherwise check that %s has an address, %s", f.Uplink, f.DefaultDevice, withFlag("--entrances "+shell.Word(f.DefaultDevice))),
		"the default route uses %s, where published ports do not answer", f.DefaultDevice)}
}

// The cluster never compares two nodes' clocks. But people compare logs, and certificates have
// start and end times.
const (
	clockWarn = time.Second
	clockFail = time.Minute
)

func clock(f *node) []Finding {
	if f.Clock == nil {
		return []Finding{ok("not compared")}
	}
	ahead := f.Clock.Ahead
	word := "ahead of"
	if ahead < 0 {
		ahead, word = -ahead, "behind"
	}
	off := max(0, ahead-f.Clock.Within)
	if off < clockWarn {
		return []Finding{ok("%v %s the manager's, ±%v", ahead.Round(time.Millisecond), word, f.Clock.Within.Round(time.Millisecond))}
	}
	level := Warn
	if off >= clockFail {
		level = Fail
	}
	return []Finding{bad(level, "`timedatectl set-ntp true` on every node, or run another time service, such as chrony", "%v %s the manager's", ahead.Round(time.Millisecond), word)}
}

func engine(f *node) []Finding {
	if f.EngineHangs {
		return []Finding{bad(Fail, fmt.Sprintf("`systemctl restart docker` on %s, which stops its containers; to move them first, `orch node drain %[1]s`, and later `orch node activate %[1]s`", shell.Word(f.name)),
			"the Docker Engine hangs, so no task can start or stop here: %s", f.EngineError)}
	}
	if f.EngineError != "" {
		return []Finding{bad(Fail, "`systemctl restart docker`; if its socket is elsewhere, "+withFlag("--docker-host unix://PATH"), "the Docker Engine does not answer: %s", f.EngineError)}
	}
	return []Finding{ok("Docker Engine %s answers", f.Info.EngineVersion)}
}

// selinux has a finding only if the engine confines containers with SELinux.
func selinux(f *node) []Finding {
	switch {
	case f.SELinux == nil:
		return nil
	case len(f.SELinux.Forbidden) == 0:
		return []Finding{ok("the engine confines tasks, and the files that orch mounts have their labels")}
	}
	var findings []Finding
	for _, p := range f.SELinux.Forbidden {
		findings = append(findings, bad(Fail, "replace the task with `orch restart SERVICE`: orch asks for labels when a task starts, and `restorecon` removes them",
			"the policy forbids the container %s to use %s", p.Container, p.Path))
	}
	return findings
}

// fsyncFail is too slow for any node, whatever the election timeout is.
const fsyncFail = time.Second

// disk checks on managers whether the writes of an election fit into its timeout.
func disk(f *node) []Finding {
	const do = "stop what else writes to the disk (`pidstat -d 1` shows it), or put --state-dir on a faster one"
	write := f.Fsync.Round(10 * time.Microsecond)
	slow, enough := api.DiskTooSlow(f.Fsync, f.Info.ElectionTimeout)
	switch {
	case f.FsyncError != "":
		full := bad(Fail, "check with `df -h` that the state directory's disk is mounted and has room; `docker builder prune` frees some, and `docker system df` shows what takes the rest", "cannot write to the state directory: %s", f.FsyncError)
		full.See = seeDiskFull
		return []Finding{full}
	case f.Fsync >= fsyncFail:
		return []Finding{bad(Fail, do, "a synchronous write of 4 KB took %v", write)}
	case f.Info.ElectionTimeout > 0 && slow:
		return []Finding{bad(Warn, fmt.Sprintf("%s, or `%s`", do, api.ElectionCommand(enough, f.Lease)),
			"a synchronous write of 4 KB took %v: the managers may fail to elect a leader within the election timeout of %v", write, f.Info.ElectionTimeout)}
	}
	return []Finding{ok("a synchronous write of 4 KB takes %v", write)}
}
