// Package acme gets the front door's certificates while this manager leads, from an ACME authority or from
// the front door's own. Package certs decides which name needs one, and when. All state is in the cluster's
// store, so that the next leader continues where this one has stopped.
//
//	acme.go       the loop
//	order.go      an order, step by step
//	account.go    the account at the authority
//	former.go     ends the replacement of an account, and deactivates the former one
//	revoke.go     revokes compromised certificates once they no longer serve
//	check.go      whether a name points here, before the authority is asked
//	dns.go        validation by records in the name's zone
//	place.go      where such a record goes: aliases and wildcards
//	zone.go       a name's zone and name servers, as the authority sees them
//	query.go      DNS queries
//	providers.go  the DNS providers; rfc2136.go has orch's own, and credentials.go reads their secrets
//	lego.go       tells lego's providers a record's place
//	renewal.go    asks the authority when to renew
package acme

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// State is the cluster's state: see leader.Replica.
type State interface {
	Snapshot() *api.Snapshot
	Changed() <-chan struct{}
	CommitPlan(ctx context.Context, plan func(*api.Snapshot) ([]api.Change, error)) (api.Index, error)
}

// Config is what a Manager needs.
type Config struct {
	State State
	// Acked returns the index that all live nodes have acknowledged.
	Acked func(*api.Snapshot, time.Time) api.Index
	// ResolvConf is the file with the name servers that know the cluster's host names.
	ResolvConf string
	Rand       io.Reader
	Now        func() time.Time
	Log        *slog.Logger
}

// Manager gets and renews certificates.
type Manager struct {
	Config
	lookup    func(ctx context.Context, host string) ([]netip.Addr, error)
	servers   func(ctx context.Context, zone string) ([]string, error) // addresses of a zone's name servers
	resolvers func() []string                                          // addresses of the node's resolvers
	serverAt  func(netip.Addr) string                                  // adds a name server's port
	isPublic  func(*api.HTTPSettings) bool                             // whether the authority sees only the public DNS
	httpPort  string                                                   // where front doors answer the authority
	tlsPort   string                                                   // where front doors serve their certificates
	asking    time.Duration                                            // interval of followRenewals
	polling   time.Duration                                            // see recordPoll
	lag       wait.Backoff                                             // see anycastLag

	planner certs.Planner
	session session

	mu   sync.Mutex
	busy map[string]certs.Stage // by host name
	// slow is the end of a pause after the authority has limited this account.
	slow time.Time
	done chan struct{} // has a value when the stage of a job has changed
}

// New returns a manager of certificates.
func New(config Config) *Manager {
	return &Manager{
		Config: config, httpPort: "80", tlsPort: "443", asking: askInterval, polling: recordPoll, lag: anycastLag,
		resolvers: func() []string { return resolvers(config.ResolvConf) },
		serverAt:  func(addr netip.Addr) string { return netip.AddrPortFrom(addr.Unmap(), dnsPort).String() },
		isPublic:  func(settings *api.HTTPSettings) bool { return len(settings.Roots) == 0 },
		servers: func(ctx context.Context, zone string) ([]string, error) {
			return nameServers(ctx, resolver(config.ResolvConf), zone)
		},
		lookup: func(ctx context.Context, host string) ([]netip.Addr, error) {
			return resolver(config.ResolvConf).LookupNetIP(ctx, "ip", host)
		},
		busy: make(map[string]certs.Stage), done: make(chan struct{}, 1),
	}
}

const (
	// lookInterval is the minimum time between two plans.
	lookInterval = 250 * time.Millisecond
	// commitDelay follows a commit that has failed.
	commitDelay = time.Second
	// batch limits the certificates in one entry of the log.
	batch = 50
	// ownLife is the validity of certificates from the front door's own authority.
	ownLife = 90 * 24 * time.Hour
	// limited is how long no new order starts after the authority has limited this account.
	limited = time.Minute
)

// Run gets certificates until ctx ends. The context ends when this manager loses leadership.
func (m *Manager) Run(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	jobs.Go(func() { m.followRenewals(ctx) })
	jobs.Go(func() { m.follow(ctx, nil, func() time.Duration { return m.settleAccounts(ctx) }) })
	jobs.Go(func() {
		var planner certs.Planner
		m.follow(ctx, nil, func() time.Duration { return m.revokeAll(ctx, &planner) })
	})
	m.follow(ctx, m.done, func() time.Duration { return m.step(ctx, &jobs) })
}

// follow repeats a step until ctx ends: after a change of the state, a value from again, or the time that the step
// has returned.
func (m *Manager) follow(ctx context.Context, again <-chan struct{}, step func() time.Duration) {
	for ctx.Err() == nil {
		changed := m.State.Changed()
		wake := step()
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		case <-time.After(wake):
		}
		wait.Sleep(ctx, lookInterval)
	}
}

// step does what the plan says. It returns how long to wait if nothing changes.
func (m *Manager) step(ctx context.Context, jobs *sync.WaitGroup) time.Duration {
	if m.State.Snapshot().Cluster == nil {
		return time.Minute
	}
	m.keepAccount(ctx)
	snap, now := m.State.Snapshot(), m.Now()
	m.mu.Lock()
	plan := m.planner.Plan(snap, now, m.busy)
	if now.Before(m.slow) && len(plan.Jobs) > 0 {
		plan.Jobs = nil
		plan.WakeBy(m.slow)
	}
	for _, job := range plan.Jobs {
		m.busy[job.Host] = certs.Working
	}
	m.mu.Unlock()
	for _, job := range plan.Jobs {
		jobs.Go(func() { m.work(ctx, job) })
	}
	if err := m.commit(ctx, plan.Changes); err != nil {
		return commitDelay
	}
	if len(plan.Issue) > 0 || plan.Authority {
		if err := m.issue(ctx, plan.Issue); err != nil {
			if ctx.Err() == nil {
				m.Log.Warn("cannot issue certificates for the front door", "err", err)
			}
			return commitDelay
		}
	}
	if plan.Wake.IsZero() {
		return time.Hour
	}
	return min(time.Hour, max(0, plan.Wake.Sub(now)))
}

// setStage records the stage of a name's job, and has the next plan made.
func (m *Manager) setStage(host string, stage certs.Stage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if stage == certs.Idle {
		delete(m.busy, host)
	} else {
		m.busy[host] = stage
	}
	select {
	case m.done <- struct{}{}:
	default:
	}
}

func (m *Manager) commit(ctx context.Context, changes []api.Change) error {
	if len(changes) == 0 {
		return nil
	}
	// A conflict with a newer state is no error: the next plan starts from that state.
	_, err := m.State.CommitPlan(ctx, func(*api.Snapshot) ([]api.Change, error) { return changes, nil })
	return err
}

// issue signs certificates with the front door's own authority, and creates it first if necessary.
func (m *Manager) issue(ctx context.Context, jobs []certs.Job) error {
	now := m.Now()
	_, err := m.State.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		var changes []api.Change
		authority := certs.OwnAuthority(snap)
		if authority == nil {
			created, err := pki.NewDoorAuthority(m.Rand, snap.Cluster, now)
			if err != nil {
				return nil, err
			}
			authority = &created
			changes = append(changes, certs.Store(snap, api.ClassDoorKey, api.DoorKeyAuthority, authority, now))
		}
		for _, job := range jobs[:min(len(jobs), batch)] {
			stored := certs.State(snap, job.Host)
			state := &stored
			if job.Interim {
				if stored.PEM != nil {
					continue // the authority was faster
				}
				state = &api.CertificateState{}
				stored.Interim = state
			}
			bundle, leaf, err := pki.IssueHost(m.Rand, authority, job.Host, ownLife, now)
			if err != nil {
				return nil, err
			}
			state.Authority = authority.ID()
			certs.Issued(state, job.Name, bundle, leaf, certs.RenewAt(job.Host, now, leaf.NotAfter), now)
			changes = append(changes, certs.Write(snap, job.Host, stored, now))
		}
		return changes, nil
	})
	return err
}

// update changes the stored state of a name's certificate. It tries until that succeeds or ctx ends: an
// order that is not recorded would be made again.
func (m *Manager) update(ctx context.Context, host string, change func(*api.CertificateState)) error {
	return m.updateIn(ctx, host, func(_ *api.Snapshot, s *api.CertificateState) { change(s) })
}

// updateIn is like update for a change that depends on the rest of the state.
func (m *Manager) updateIn(ctx context.Context, host string, change func(*api.Snapshot, *api.CertificateState)) error {
	for {
		_, err := m.State.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
			state := certs.State(snap, host)
			change(snap, &state)
			return []api.Change{certs.Write(snap, host, state, m.Now())}, nil
		})
		if err == nil {
			return nil
		}
		m.Log.Debug("cannot record the state of a certificate", "name", host, "err", err)
		if !wait.Sleep(ctx, commitDelay) {
			return ctx.Err()
		}
	}
}
