package overview

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Replicas returns how many of a service's tasks run, and how many have completed.
func Replicas(s api.ServiceStatus) string {
	if s.Job != "" {
		return fmt.Sprintf("%d/%d (%s)", s.Running, s.Desired, s.Job)
	}
	if s.Mode.Job() {
		return fmt.Sprintf("%d/%d (%d/%d completed)", s.Running, s.MaxConcurrent, s.Completed, s.Desired)
	}
	text := fmt.Sprintf("%d/%d", s.Running, s.Desired)
	if s.Completed > 0 { // for example a migration
		text += fmt.Sprintf(" (%d completed)", s.Completed)
	}
	return text
}

// TaskName returns SERVICE.SLOT, or SERVICE.NODE for a global service.
func TaskName(t *api.TaskEntry) string {
	if t.Slot == 0 && t.NodeName != "" {
		return t.ServiceName + "." + t.NodeName
	}
	return t.Name()
}

// TaskNote returns the message of a task, or why it does not run.
func TaskNote(t *api.TaskEntry) string {
	if t.Absent() {
		return t.Status.Message + "; the task goes on if it still runs when the node is back"
	}
	if t.NodeDown && !t.IsPending() && t.IsLive() {
		return LastReported
	}
	if t.Status.Message == "" && !t.IsRunning() {
		return t.Reason
	}
	return t.Status.Message
}

// Ports formats published ports as docker does, with consecutive ones as a range.
func Ports(list []api.Port) string {
	var out []string
	for len(list) > 0 {
		first, n := list[0], 1
		for next := first; n < len(list); n++ {
			next.Published++
			next.Target++
			if list[n] != next {
				break
			}
		}
		host := "*"
		if first.HostIP.IsValid() && !first.HostIP.IsUnspecified() {
			host = first.HostIP.String()
		}
		out = append(out, fmt.Sprintf("%s:%s->%s/%s", host, portRange(first.Published, n), portRange(first.Target, n), first.Protocol))
		list = list[n:]
	}
	return strings.Join(out, ", ")
}

func portRange(first uint16, n int) string {
	if n == 1 {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d-%d", first, int(first)+n-1)
}

// OneLine returns a message without line breaks.
func OneLine(message string) string { return strings.Join(strings.Fields(message), " ") }

// FirstLine returns the cause in a message about a failed task. Further lines are the task's output.
func FirstLine(message string) string {
	line, _, _ := strings.Cut(message, "\n")
	return line
}

// Restarting says which tasks of a service a restart replaces.
func Restarting(s api.RestartedService) string {
	return cmp.Or(strings.Join(s.Tasks, ", "), s.Name) + ": restarting"
}

// Duration formats a duration in one unit: 40s, 4m, 3h, 2d.
func Duration(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", max(0, int(d.Seconds())))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours())/24)
}

// Bytes formats an amount of memory or disk space with two or three digits: 1.2 GiB, 340 MiB.
func Bytes(n int64) string {
	value, units := float64(n), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for value >= 999.5 && len(units) > 1 {
		value, units = value/1024, units[1:]
	}
	if value < 9.95 && units[0] != "B" {
		return fmt.Sprintf("%.1f %s", value, units[0])
	}
	return fmt.Sprintf("%.0f %s", value, units[0])
}

// Counted returns "1 task" or "2 tasks".
func Counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// Enumerate joins names with a word such as "and": "a", "a and b", "a, b and c".
func Enumerate(names []string, word string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " " + word + " " + names[last]
	}
	return strings.Join(names, "")
}

// Dropped describes a dropped packet, "" for nil.
func Dropped(e *api.NetExample) string {
	if e == nil {
		return ""
	}
	end := func(a netip.AddrPort) string {
		if a.Port() == 0 {
			return a.Addr().String()
		}
		return a.String()
	}
	return fmt.Sprintf("%v ago on %s: %s %s -> %s, %d bytes",
		max(0, e.Ago).Round(time.Second), e.Device, e.Protocol, end(e.Source), end(e.Destination), e.Length)
}

// Percent formats a share from 0 to 1. Only none is 0%, and only all is 100%.
func Percent(share float64) string {
	switch percent := 100 * share; {
	case 0 < percent && percent < 9.95:
		return fmt.Sprintf("%.1f%%", max(percent, 0.1))
	case percent < 100:
		return fmt.Sprintf("%.0f%%", min(percent, 99))
	}
	return "100%"
}

// ResponseTime formats a short duration: 0.4 ms, 120 ms, 3.1 s.
func ResponseTime(d time.Duration) string {
	value, unit := max(d.Seconds()*1000, 0.1), "ms"
	if value >= 999.5 {
		value, unit = d.Seconds(), "s"
	}
	if value < 9.95 {
		return fmt.Sprintf("%.1f %s", value, unit)
	}
	return fmt.Sprintf("%.0f %s", value, unit)
}

// LastReported qualifies the state of a task that has not ended, and whose node is down.
const LastReported = "as last reported: its node is down"
