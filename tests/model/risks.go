package model

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/operate/notify"
	"github.com/orch-dev/orch/pkg/operate/risks"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
)

// loseAsForetold also ends half of the days, when their stacks are most varied.
var loseAsForetold = operation{name: "lose a node as foretold", weight: 4, solo: true, run: func(s *step) { s.loseAndCompare(s.victim()) }}

var forecastInFaults = blindSpot("forecast-not-at-rest", forecastsHold,
	"A forecast is compared only if the cluster is at rest before the loss, with all nodes up, and no failing program.")

// fate is what the loss of a node does to a service that serves.
type fate string

const (
	unharmed  fate = "goes on"
	reduced   fate = "has fewer replicas"
	restarted fate = "is down for a while"
	ended     fate = "stays down"
)

const (
	// lossTime is long enough for the fence of a singleton, and for a failover.
	lossTime = 40 * time.Second
	// slowLossTime also covers a mirror that waits for its machine, and then fills a third copy.
	slowLossTime = api.MachinePatience + time.Minute
)

// loseAndCompare asks for the forecast of a machine's loss, cuts its power, and compares what happens with the forecast.
// It looks at containers, rows and the Raft group, and does not ask the planners.
func (s *step) loseAndCompare(m *machine) {
	if !s.restsWholly() || !s.isUp(m) {
		s.excuse(forecastInFaults, s.typed)
		return
	}
	asked := s.orchAt(on(s.leader()), "risks --node %s --format json", m.identity.Node)
	var report api.RiskReport
	if err := json.Unmarshal([]byte(asked.stdout), &report); err != nil {
		s.violate(forecastsHold, "%v has no forecast: %s", asked, asked.stderr)
		return
	}
	wrong := s.differsInData(&report, m)
	before, seen := s.workingTasks(), s.watchEffects()
	s.say("# %v loses its power", m)
	m.powerOff()
	s.sleep(s.ctx, lossTime)
	if !s.within(slowLossTime, func() bool { return s.differsInFates(&report, before, seen) == "" }) {
		wrong = s.differsInFates(&report, before, seen)
	}
	if wrong != "" {
		s.violate(forecastsHold, "after the loss of %v, %s\nThe forecast: %+v", m, wrong, report.Risks)
	}
	s.stacks.recent = nil
	m.powerOn()
}

// restsWholly is rests for a cluster with its mirrors.
func (w *world) restsWholly() bool {
	if !w.rests() || !w.within(restTime, func() bool { return w.unsettledMirrors() == "" }) {
		return false
	}
	return w.rests() && w.leader() != nil
}

// workingTasks counts the tasks that get clients and can write, for each service that keeps running.
func (w *world) workingTasks() map[string]int {
	rows := map[opened]*row{}
	for _, o := range w.data.opened {
		rows[o] = o.content.newest
	}
	w.sleep(w.ctx, 2*time.Second)
	counts := map[string]int{}
	for _, c := range w.allContainers() {
		t, svc := w.state.Tasks[c.task.ID], w.state.Services[c.task.ServiceID]
		if t == nil || svc == nil || svc.Spec.Mode.Job() || t.Spec.Attended != nil || strings.HasPrefix(t.ServiceName, api.ScratchPrefix) {
			continue
		}
		hangs := slices.ContainsFunc(w.data.opened, func(o opened) bool { return o.by == c && o.mount != nil && o.content.newest == rows[o] })
		if c.isRunning() && c.program().lasts == 0 && t.Endpoint.State == api.EndpointReady && !hangs {
			counts[t.ServiceName]++
		}
	}
	return counts
}

// differsInData compares the volumes that tasks write to. Their data outlives a machine if another one has all rows.
func (w *world) differsInData(report *api.RiskReport, lost *machine) string {
	for _, o := range w.data.opened {
		hasRows := func(m *machine) bool {
			c := m.copies[o.volume]
			return m != lost && c != nil && c.content != nil && c.content.newest.has(o.content.newest)
		}
		if o.by.machine != lost && o.mount == nil { // another replica may have its own data on the lost machine
			continue
		}
		isGone := len(w.machinesWhere(hasRows)) == 0
		key := api.RiskKey{Kind: api.RiskDataLoss, Service: o.by.task.ServiceName, Volume: o.volume}
		if foretold := slices.ContainsFunc(report.Risks, func(r api.Risk) bool { return r.RiskKey == key }); foretold != isGone {
			return fmt.Sprintf("the data of %v is gone: %t", o.replica, isGone)
		}
	}
	return ""
}

func (w *world) differsInFates(report *api.RiskReport, before map[string]int, seen *effects) string {
	after, hasLeader := w.workingTasks(), w.leader() != nil
	if hasLeader == slices.ContainsFunc(report.Risks, func(r api.Risk) bool { return r.Kind == api.RiskNoLeader }) {
		return fmt.Sprintf("there is a leader: %t", hasLeader)
	}
	for _, name := range api.SortedKeys(before) {
		happened := unharmed
		switch svc := w.state.ServiceByName(name); {
		case after[name] == 0:
			happened = ended
		case seen.gaps[name]:
			happened = restarted
		case hasLeader && !svc.Spec.Mode.Global() && after[name] < min(before[name], svc.Spec.Replicas):
			happened = reduced
		}
		if foretold := fateIn(report, name); foretold != happened {
			return fmt.Sprintf("%s %s, but the forecast says that it %s", name, happened, foretold)
		}
	}
	return ""
}

func fateIn(report *api.RiskReport, service string) fate {
	for _, r := range report.Risks {
		switch {
		case r.Service != service:
		case r.StaysDown:
			return ended
		case r.Kind == api.RiskRestart:
			return restarted
		case r.Kind == api.RiskFewerReplicas:
			return reduced
		}
	}
	return unharmed
}

// noNames is the resolver of a world without DNS.
func noNames(context.Context, string, string) ([]netip.Addr, error) { return nil, nil }

func (d *daemon) newForecaster() *risks.Forecaster {
	return &risks.Forecaster{Config: risks.Config{
		Addresses: d.addresses.Entries, OfferMirrors: mirrors.Offer, FailingBackups: backups.FailingOnMirrors, Targets: notify.HasTargets,
		Stores: backups.Locator{Lookup: noNames, ServesHost: frontdoor.ServesHost}.Stores,
	}}
}
