package model

import (
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The checks of an outage look at containers. They take only the number of replicas from the state.

// goal has the image that each service of a command is to run.
type goal map[string]string

const anyImage = ""

// shipTime is how long a change may take to reach all living slots.
const shipTime = 4 * time.Minute

func (st *site) wholeFile() goal {
	return goal{siteDB: "db:" + st.file.db, siteWeb: "app:" + st.file.web, siteMail: "app:" + st.file.mail}
}

// running returns the containers of a service whose programs run, and can work.
func (w *world) running(service string) []*container {
	return slices.DeleteFunc(w.allContainers(), func(c *container) bool {
		cannotWork := isFlawed(&c.task.Spec) || c.task.Spec.Image == w.outage.crashing
		return c.task.ServiceName != service || !c.isRunning() || cannotWork
	})
}

func (w *world) dbServes() bool { return len(w.running(siteDB)) > 0 }

// slotsOf returns the living slots of a service.
func (st *site) slotsOf(service string) (slots []int) {
	for _, c := range st.running(service) {
		slots = append(slots, c.task.Slot)
	}
	return slots
}

// lacking returns a slot in which an image does not run, or not alone; 0: none. Slots that were scaled away do not count.
func (st *site) lacking(service string, slots []int, image string) int {
	for _, slot := range slots {
		here := slices.DeleteFunc(st.running(service), func(c *container) bool { return c.task.Slot != slot })
		isOther := func(c *container) bool { return image != anyImage && c.task.Spec.Image != image }
		isWanted := slot <= st.state.ServiceByName(service).Spec.Replicas
		if isWanted && (len(here) == 0 || slices.ContainsFunc(here, isOther)) {
			return slot
		}
	}
	return 0
}

// shortOf names a service of a goal of which not all replicas run; "": none.
func (st *site) shortOf(g goal) string {
	for _, service := range api.SortedKeys(g) {
		var slots []int
		for i := range st.state.ServiceByName(service).Spec.Replicas {
			slots = append(slots, i+1)
		}
		if st.lacking(service, slots, g[service]) != 0 {
			return service
		}
	}
	return ""
}

func (st *site) expectSlots(service string, slots []int, image string) {
	if !st.within(shipTime, func() bool { return st.lacking(service, slots, image) == 0 }) {
		st.violate(fixShips, "after %v, %s.%d does not run %s; these run: %v", shipTime, service, st.lacking(service, slots, image), image, st.running(service))
	}
}

func (st *site) expectEnd(containers []*container) {
	if !st.within(shipTime, func() bool { return !slices.ContainsFunc(containers, (*container).isRunning) }) {
		st.violate(fixShips, "after %v, not all of these were restarted: %v", shipTime, containers)
	}
}

// ship runs a command, and expects its goal in each slot that was alive. It checks the command's words and status.
func (st *site) ship(c *command, g goal) {
	living, before := map[string][]int{}, map[string][]*container{}
	for _, service := range []string{siteDB, siteWeb, siteMail} {
		living[service], before[service] = st.slotsOf(service), st.running(service)
	}
	st.execute(c)
	st.checkWords(c, g)
	for _, service := range api.SortedKeys(living) {
		st.expectSlots(service, living[service], g[service]) // a service outside the goal keeps its room
	}
	st.sleep(st.ctx, 20*time.Second)
	hasFailed := !c.succeeded() && c.status != exitInterrupted
	if hasFailed && st.shortOf(g) == "" {
		st.violate(failureIsTrue, "%v has exited with %d, and all replicas run as it asked:\n%s%s", c, c.status, c.stdout, c.stderr)
	}
	st.checkUnchanged(c, before)
}

func (st *site) checkWords(c *command, g goal) {
	saysAllRuns := strings.Contains(c.stdout, "everything runs") && !strings.Contains(c.stdout, "not everything runs")
	for _, service := range api.SortedKeys(g) {
		isShort := st.shortOf(goal{service: g[service]}) != ""
		claimsSuccess := c.succeeded() || saysAllRuns
		if isShort && claimsSuccess && !st.warnsOfOthers(c, service) {
			st.violate(successIsTrue, "%v has exited with %d, but %s has only %v:\n%s", c, c.status, service, st.running(service), c.stdout)
		}
	}
	if st.dead != nil && strings.Contains(c.stdout, "on every node") {
		st.violate(successIsTrue, "%v is dead, and %v says:\n%s", st.dead, c, c.stdout)
	}
}

// checkUnchanged checks that the containers of a service that a deploy has called unchanged still run.
func (st *site) checkUnchanged(c *command, before map[string][]*container) {
	for line := range strings.Lines(c.stdout) {
		words := strings.Fields(line)
		if !slices.Contains(words, "unchanged") {
			continue
		}
		for _, word := range words {
			if slices.ContainsFunc(before[word], func(c *container) bool { return !c.isRunning() }) && !st.outage.needsDB {
				st.violate(allIsNamed, "%v says %q, but has replaced one of %v", c, line, before[word])
			}
		}
	}
}
