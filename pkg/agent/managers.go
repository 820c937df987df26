package agent

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

// reportTimeout limits a report. After it, another manager is tried.
const reportTimeout = 2 * time.Second

// Directory calls the cluster's managers. It implements Managers and Copies. It stays with a
// manager that answers, and otherwise tries the next. A node that is a manager itself reports
// to its own process, called home, and first follows the state there.
type Directory struct {
	node  api.NodeID
	peers *rpc.Pool
	save  func(addrs []string) // stores the addresses for the next start

	mu        sync.Mutex
	home      string // address of the node's own API if it is a manager, else ""
	via       string // the manager that took the last report in place of home, else ""
	detours   int    // reports that home could not forward
	addrs     []string
	current   string
	drop      context.CancelFunc // ends the stream from current
	giveUp    context.CancelFunc // ends the last report to current
	live      func() []string    // managers that are alive according to gossip
	lastLive  []string           // what live returned before
	liveTried int                // live managers tried since the last update or fallback
	fallback  string             // the last manager tried that is not in live
}

// NewDirectory starts with the managers at addrs, at least one, and calls save when they
// change. Home is the node's own address if it is a manager, else "".
func NewDirectory(node api.NodeID, peers *rpc.Pool, home string, addrs []string, save func([]string)) *Directory {
	d := &Directory{node: node, peers: peers, home: home, save: save, addrs: slices.Clone(addrs), live: func() []string { return nil }}
	d.current = home
	if home == "" {
		d.current = addrs[0]
	}
	return d
}

// Addr returns the address of the manager that calls go to.
func (d *Directory) Addr() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current
}

// Know implements Managers.
func (d *Directory) Know(addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(addrs) == 0 || slices.Equal(addrs, d.addrs) {
		return
	}
	d.addrs = slices.Clone(addrs)
	d.save(d.addrs)
}

// SetHome sets the node's own address after it has become a manager, or "" after it has
// become a worker.
func (d *Directory) SetHome(addr string) {
	d.mu.Lock()
	previous := d.home
	d.home = addr
	d.mu.Unlock()
	if addr == "" && previous != "" {
		d.leave(previous)
	}
}

// StreamState implements Managers.
func (d *Directory) StreamState(ctx context.Context, req api.StreamStateRequest, each func(*api.StateUpdate) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d.mu.Lock()
	addr := d.current
	d.drop = cancel
	d.mu.Unlock()
	updates := 0
	err := rpc.Follow(ctx, d.peers.Manager(addr), api.CallStreamState, &req, func(u *api.StateUpdate) error {
		updates++
		if updates == 2 { // the first has the manager's present state, which may be old
			d.mu.Lock()
			d.liveTried = 0
			d.mu.Unlock()
		}
		return each(u)
	})
	d.leave(addr)
	if err == nil {
		err = errors.New("the manager closed the stream")
	}
	return err
}

// Report implements Managers. If home cannot forward a report, another manager gets it at once,
// before the node's lease ends: Raft may have removed this manager without telling it.
func (d *Directory) Report(ctx context.Context, report *api.Report) (*api.ReportResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout) // for both tries: the other manager may be dead
	defer cancel()
	addr, atHome := d.reportTo(cancel)
	via := ""
	defer func() { d.mu.Lock(); d.via = via; d.mu.Unlock() }()
	res, err := d.send(ctx, addr, report)
	if err == nil || answered(err) {
		return res, err
	}
	if !atHome {
		d.leave(addr)
	} else if other, found := d.detour(); found {
		if res, err := d.send(ctx, other, report); err == nil || answered(err) {
			via = other
			return res, err
		}
	}
	return nil, err
}

func (d *Directory) send(ctx context.Context, addr string, report *api.Report) (*api.ReportResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return rpc.Do(ctx, d.peers.Manager(addr), api.CallReport, report)
}

// answered reports whether an error is the cluster's answer. A manager without a leader does
// not count: another manager may have one.
func answered(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && e.Code != api.CodeUnavailable
}

// reportTo returns the manager for a report that cancel ends.
func (d *Directory) reportTo(cancel context.CancelFunc) (addr string, atHome bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.home == "" {
		d.giveUp = cancel
	}
	return cmp.Or(d.home, d.current), d.home != ""
}

// Reporting returns a client of the manager that gets the node's reports.
func (d *Directory) Reporting() *rpc.Client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.peers.Manager(cmp.Or(d.via, d.home, d.current))
}

// detour returns the manager that accepted the last report, because this node may be unable to reach the others.
// Without such a manager, it tries the other managers in turn, and prefers managers that gossip reports as alive.
func (d *Directory) detour() (addr string, found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.via != "" {
		return d.via, true
	}
	others := d.live()
	if len(others) == 0 {
		others = d.others()
	}
	if len(others) == 0 {
		return "", false
	}
	d.detours++
	return others[d.detours%len(others)], true
}

// Announce sends empty reports until ctx ends. They renew the node's lease while its daemon
// starts: the kernel may take long to verify the eBPF programs. All other managers get them side
// by side, because waiting for a dead one would use up half the lease.
func (d *Directory) Announce(ctx context.Context) error {
	d.mu.Lock()
	others := d.others()
	d.mu.Unlock()
	var senders sync.WaitGroup
	for _, addr := range others {
		senders.Go(func() {
			for ctx.Err() == nil {
				pause := retryDelay
				if res, err := d.send(ctx, addr, &api.Report{Node: d.node}); err == nil {
					pause = min(heartbeat, res.Lease/4)
				}
				wait.Sleep(ctx, pause)
			}
		})
	}
	senders.Wait()
	return nil
}

// others returns the managers other than this node. The caller holds d.mu.
func (d *Directory) others() []string {
	return slices.DeleteFunc(slices.Clone(d.addrs), func(addr string) bool { return addr == d.home })
}

// TaskFiles implements Managers.
func (d *Directory) TaskFiles(ctx context.Context, id api.TaskID) ([]api.File, error) {
	res, err := rpc.Do(ctx, d.peers.Manager(d.Addr()), api.CallTaskFiles, &api.TaskFilesRequest{Task: id})
	if err != nil {
		return nil, err
	}
	return res.Files, nil
}

// Sources implements Copies.
func (d *Directory) Sources(ctx context.Context, req api.ImageSourcesRequest) (*api.ImageSources, error) {
	req.Node = d.node
	return rpc.Do(ctx, d.peers.Manager(d.Addr()), api.CallImageSources, &req)
}

// Images implements Copies.
func (d *Directory) Images(from *api.Node) api.ImageContent { return remoteImages{d.peers.Node(from)} }

// remoteImages reads the images of another node.
type remoteImages struct{ node *rpc.Client }

func (r remoteImages) Manifest(ctx context.Context, id string) (*api.ImageManifest, error) {
	return rpc.Do(ctx, r.node, api.CallImageManifest, &api.ImageRequest{ID: id})
}

func (r remoteImages) Layer(ctx context.Context, id string, layer int, offset int64) (io.ReadCloser, error) {
	return rpc.Download(ctx, r.node, api.CallImageLayer, &api.ImageLayerRequest{ID: id, Layer: layer, Offset: offset})
}
