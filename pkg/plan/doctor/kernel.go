package doctor

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// kernel goes by features that the node tested. The kernel's version says little, since
// distributions add patches.
func kernel(f *node) []Finding {
	var have []string
	var out []Finding
	for _, feature := range f.Features {
		switch {
		case feature.Name == NameServer: // see names
		case feature.Have:
			have = append(have, feature.Name)
		case feature.Required:
			out = append(out, bad(Fail, newerKernel(f), "%s has no %s: %s", f.Info.Kernel, feature.Name, feature.Without))
		default:
			out = append(out, bad(Warn, "nothing, or "+newerKernel(f), "%s has no %s: %s", f.Info.Kernel, feature.Name, feature.Without))
		}
	}
	if len(out) == 0 {
		out = append(out, ok("%s has %s", f.Info.Kernel, strings.Join(have, ", ")))
	}
	return out
}

func newerKernel(f *node) string {
	return "install a newer kernel (Linux 5.10 or later), `orch node drain " + shell.Word(f.name) + "`, and `reboot`"
}

func bpffs(f *node) []Finding {
	if f.PinsInBPFFS {
		return []Finding{ok("programs and maps are pinned at %s", f.PinDir)}
	}
	return []Finding{bad(Fail, "`mount -t bpf bpf /sys/fs/bpf && systemctl restart orch`",
		"%s is not in a BPF file system: traffic stops when the daemon stops", f.PinDir)}
}

// attachments reports one line for each device, and one for all tasks' devices that are alike.
func attachments(f *node) []Finding {
	var out []Finding
	for _, a := range DescribeAttachments(f.Attachments) {
		out = append(out, ok("%s: %s", a.Devices, a.Programs))
	}
	var bare []string
	for _, a := range f.Attachments {
		if a.How == "none" && (a.Program == "task" || a.Program == "tunnel") {
			bare = append(bare, a.Device)
		}
	}
	for _, want := range []api.Attachment{{Device: f.Uplink, Program: "uplink_tc"}, {Device: "lo", Program: "loopback"}} {
		if !hasAttached(f, want.Device, want.Program) {
			out = append(out, bad(Fail, "`systemctl restart orch`; `journalctl -u orch` says why if that does not help", "%s is not attached", want.Program))
		}
	}
	if len(bare) > 0 {
		out = append(out, bad(Fail, "stop the program that removes tc filters there (`tc monitor` shows when it does), and `systemctl restart orch`",
			"nothing is attached to %s: packets from there bypass the data plane", enumerate(bare)))
	}
	return out
}

func hasAttached(f *node, device, program string) bool {
	return slices.ContainsFunc(f.Attachments, func(a api.Attachment) bool {
		return a.Device == device && a.Program == program && a.How != "none"
	})
}

// Attached describes the programs on a device, or on several devices of tasks.
type Attached struct{ Devices, Programs string }

// DescribeAttachments describes how programs are attached, and why in this way. Devices keep
// their order, but the devices of tasks come last.
func DescribeAttachments(list []api.Attachment) []Attached {
	var lines []Attached
	tasks := make(map[string]int)
	for _, a := range list {
		why := ""
		if a.Why != "" {
			why = " (" + a.Why + ")"
		}
		if a.Program == "task" {
			how := "by " + a.How
			if a.How == "none" {
				how = "nothing"
			}
			tasks[how+why]++
			continue
		}
		text := a.Program + " by " + a.How + why
		if a.How == "none" {
			text = "no " + a.Program + why
		}
		if i := slices.IndexFunc(lines, func(l Attached) bool { return l.Devices == a.Device }); i >= 0 {
			lines[i].Programs += ", " + text
		} else {
			lines = append(lines, Attached{a.Device, text})
		}
	}
	for _, how := range api.SortedKeys(tasks) {
		lines = append(lines, Attached{overview.Counted(tasks[how], "device") + " of tasks", how})
	}
	return lines
}
