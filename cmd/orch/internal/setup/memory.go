package setup

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/base/hostneeds"
)

// flagsFile has the daemon's flags, in ORCH_OPTS.
const flagsFile = "/etc/default/orch"

// ownFlows reads flagsFile and the daemon's unit. It succeeds if the user has chosen --max-flows, or sets ORCH_OPTS in
// the unit, where a new line in flagsFile would replace it.
const ownFlows = `grep -v '^[[:space:]]*[#;]' | grep -qE -e '--max-flows|^Environment=.*ORCH_OPTS'`

// lookAtMemory is a part of lookScript.
const lookAtMemory = `awk '$1 == "MemTotal:" {print "memory", $2}' /proc/meminfo
{ cat ` + flagsFile + `; echo; systemctl cat orch; } | ` + ownFlows + ` && echo own-flows`

// fitMemory adds the step that lowers --max-flows on a machine with little memory. The step must follow the
// installation of orch, which brings flagsFile.
func (p *plan) fitMemory(c *change) {
	flows := hostneeds.MaxFlows(c.facts.MemoryBytes)
	if flows == 0 || c.facts.OwnFlows {
		return
	}
	flag := fmt.Sprint("--max-flows ", flows)
	c.steps = append(c.steps, step{
		title:  fmt.Sprintf("set %s, because the machine has only %d MiB of memory", flag, c.facts.MemoryBytes>>20),
		script: addFlagScript(flagsFile, flag) + "\nsystemctl try-restart orch", // an archive's installation has started it
	})
	p.note("With %s, a node tracks fewer connections and needs less memory. To change that, edit ORCH_OPTS in %s.", flag, flagsFile)
}

// addFlagScript returns a script that puts a flag first in a file's ORCH_OPTS, and keeps the other flags.
func addFlagScript(file, flag string) string {
	const assignment = `^[[:space:]]*ORCH_OPTS=`
	return fmt.Sprintf(`grep -qs '%[3]s' %[1]s || printf '\nORCH_OPTS=""\n' >>%[1]s
sed -i --follow-symlinks -E -e "s/%[3]s[\"']?/&%[2]s /" -e "s/(%[2]s) ([\"']?)\$/\1\2/" %[1]s`, file, flag, assignment)
}
