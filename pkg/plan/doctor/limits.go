package doctor

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// limits reports the limits that the node's kernel cannot enforce. They are a fault only while a task has such a limit.
func limits(f *node) []Finding {
	if len(f.Info.Unenforced) == 0 {
		return nil
	}
	var kinds []string
	for _, kind := range f.Info.Unenforced {
		kinds = append(kinds, string(kind))
	}
	lack := "the kernel cannot enforce these limits: " + strings.Join(kinds, ", ")
	if len(f.Unlimited) == 0 {
		return []Finding{ok("%s; no task here has one", lack)}
	}
	do := howToEnforce(f.Info.Unenforced) + ", and `orch cluster reboot " + shell.Word(f.name) + "`; or keep those services off this node by a constraint"
	return []Finding{bad(Warn, do, "%s; tasks that run without theirs: %s", lack, enumerate(f.Unlimited))}
}

func howToEnforce(kinds []api.LimitKind) string {
	switch {
	case slices.Contains(kinds, api.LimitMemory):
		return "add cgroup_enable=memory to the kernel's command line (on a Raspberry Pi in /boot/firmware/cmdline.txt)"
	case slices.Equal(kinds, []api.LimitKind{api.LimitSwap}):
		return "add swapaccount=1 to the kernel's command line"
	}
	return "install a kernel with the controllers that `docker info` misses"
}
