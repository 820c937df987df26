package httpproxy

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

// The front door judges its tasks by their responses, with the function that also judges the kernel's backends. It
// needs the daemon only to learn of bad paths.

// pathsLife is how long the daemon's news of bad paths counts. A dead daemon would never take it back.
const pathsLife = 15 * time.Second

// badPaths has the states of the paths to other nodes that are not good.
type badPaths struct {
	states map[api.NodeID]loadbalancer.Path
	heard  time.Time
}

// SetPaths replaces the bad paths, for pathsLife.
func (d *Door) SetPaths(states map[api.NodeID]loadbalancer.Path) {
	d.paths.Store(&badPaths{states, time.Now()})
}

// judgeTasks judges all pools each round, until ctx ends.
func (d *Door) judgeTasks(ctx context.Context) {
	for wait.Sleep(ctx, loadbalancer.Round) {
		d.judgeRound(time.Now())
	}
}

func (d *Door) judgeRound(now time.Time) {
	var paths map[api.NodeID]loadbalancer.Path
	if p := d.paths.Load(); p != nil && now.Sub(p.heard) < pathsLife {
		paths = p.states
	}
	for _, p := range d.currentPools() {
		p.judgeRound(paths, now)
	}
}

// currentPools does not wait for Apply, which may take a while. The caller must not change the map.
func (d *Door) currentPools() map[poolKey]*pool {
	if pools := d.judged.Load(); pools != nil {
		return *pools
	}
	return nil
}

// Ejections returns the tasks that get no requests, and the numbers of ejections of the services with routes.
func (d *Door) Ejections() outlier.Ejections {
	var all []outlier.Ejections
	for _, p := range d.currentPools() {
		if e := p.ejections(); len(e.Totals)+len(e.Now) > 0 {
			all = append(all, e)
		}
	}
	return outlier.Sum(all...)
}

// bench is a pool's memory between two rounds.
type bench struct {
	mu       sync.Mutex
	rules    loadbalancer.Rules
	backends map[api.TaskID]api.DoorBackend
	paths    map[api.NodeID]loadbalancer.Path
	verdicts loadbalancer.Verdicts
	settled  bool // verdicts.Settled; kept, because each round asks all pools
	totals   outlier.Ejections
}

// install gives new members their shares, and then puts them into force.
func (p *pool) install(m *members, service api.DoorService) {
	b := &p.bench
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rules = loadbalancer.Rules{KeepOutliers: service.KeepOutliers, SlowStart: service.SlowStart}
	b.backends = make(map[api.TaskID]api.DoorBackend, len(service.Backends))
	for _, backend := range service.Backends {
		b.backends[backend.Task] = backend
	}
	p.judge(m, time.Now())
	p.members.Store(m)
}

func (p *pool) judgeRound(paths map[api.NodeID]loadbalancer.Path, now time.Time) {
	b := &p.bench
	b.mu.Lock()
	defer b.mu.Unlock()
	m := p.members.Load()
	idle := len(paths)+len(b.paths) == 0 && b.settled
	for _, t := range m.ready {
		idle = idle && t.evidence.isEmpty()
	}
	if b.paths = paths; !idle {
		p.judge(m, now)
	}
}

// shareUnit is the share of a target with the weight 1.
const shareUnit = 100

// judge sets the targets' shares. The caller holds the bench's lock.
func (p *pool) judge(m *members, now time.Time) {
	b := &p.bench
	replicas := make([]loadbalancer.Replica, len(m.ready))
	for i, t := range m.ready {
		backend := b.backends[t.task]
		replicas[i] = loadbalancer.Replica{
			Name: string(t.task), Weight: cmp.Or(backend.Weight, 1), Path: b.paths[backend.Node],
			Spared: backend.OnTrial || t == m.canary, Fixed: t == m.canary, Evidence: t.evidence.take(),
		}
	}
	for _, backend := range b.backends {
		if backend.Draining {
			replicas = append(replicas, loadbalancer.Replica{Name: string(backend.Task), Away: true})
		}
	}
	before := b.verdicts
	b.verdicts = loadbalancer.Judge(before, replicas, b.rules, now)
	b.settled = b.verdicts.Settled()
	b.totals.Count(p.key.service, before, b.verdicts)

	uneven := false
	for i, t := range m.ready {
		v := b.verdicts[string(t.task)]
		t.share.Store(int64(math.Ceil(v.Admit * float64(replicas[i].Weight) * shareUnit)))
		t.doubted.Store(v.Doubted)
		t.sampled.Store(v.Sampled)
		uneven = uneven || t.share.Load() != m.ready[0].share.Load()
	}
	m.uneven.Store(uneven)
}

func (p *pool) ejections() outlier.Ejections {
	b := &p.bench
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.totals.Totals) == 0 && b.settled {
		return outlier.Ejections{}
	}
	all := outlier.Sum(b.totals)
	all.List(outlier.Ejection{Service: p.key.service, Requests: true}, b.verdicts)
	return all
}
