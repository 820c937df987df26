package wireguard

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// keepalive keeps the session of an idle pair of nodes, and its entries in firewalls.
	keepalive = 25 * time.Second
	// sessionLife is WireGuard's Reject-After-Time. A session in use is renewed a minute earlier.
	sessionLife = 3 * time.Minute
	// handshakePatience covers the exchange of a new key, and three handshakes: WireGuard repeats one after 5 s.
	handshakePatience = 20 * time.Second
)

// Trial is the state of one device's sessions with the members that are at api.PairTries or further.
type Trial struct {
	api.TunnelTrial
	Device int // interface index
	// Untried are the reached members that no packet of a task goes to yet.
	Untried []api.Member
}

// session identifies the session with a node on the device of an epoch.
type session struct {
	epoch uint64
	node  api.NodeID
}

// Trials returns a trial for each device of the last plan, unless the plan has no such member.
func (t *Tunnels) Trials(now time.Time) (trials []Trial, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	missing := make(map[session]time.Time)
	for _, epoch := range t.plan.Tunnels.Epochs {
		if !slices.ContainsFunc(t.plan.Members, keepsSession) {
			break
		}
		index, peers, readErr := t.read(epoch)
		err = errors.Join(err, readErr)
		trial := judge(t.plan.Members, epoch, peers, now, func(s session) time.Time {
			missing[s] = now
			if since, known := t.missing[s]; known {
				missing[s] = since
			}
			return missing[s]
		})
		trial.Device = index
		trials = append(trials, trial)
	}
	t.missing = missing
	return trials, err
}

func keepsSession(m api.Member) bool { return m.Step >= api.PairTries }

// read returns the index and the peers of an epoch's device. A missing device has none.
func (t *Tunnels) read(epoch uint64) (int, []wgtypes.Peer, error) {
	devices, err := t.own()
	if devices[epoch] == nil {
		return 0, nil, err
	}
	control, err := wgctrl.New()
	if err != nil {
		return 0, nil, fmt.Errorf("open the control of WireGuard: %w", err)
	}
	defer control.Close()
	device, err := control.Device(deviceOf(epoch))
	if err != nil {
		return 0, nil, fmt.Errorf("read %s: %w", deviceOf(epoch), err)
	}
	return devices[epoch].Attrs().Index, device.Peers, nil
}

// judge compares the members with a device's peers. missingSince tells when a session was first found missing.
func judge(members []api.Member, epoch uint64, peers []wgtypes.Peer, now time.Time, missingSince func(session) time.Time) Trial {
	reached := make(map[netip.Addr]bool)
	for _, p := range peers {
		if len(p.AllowedIPs) == 1 && now.Sub(p.LastHandshakeTime) < sessionLife {
			addr, _ := netip.AddrFromSlice(p.AllowedIPs[0].IP)
			reached[addr.Unmap()] = true
		}
	}
	trial := Trial{TunnelTrial: api.TunnelTrial{Epoch: epoch}}
	for _, m := range members {
		if !keepsSession(m) {
			continue
		}
		trial.Peers++
		switch {
		case reached[m.Addr]:
			trial.Reached++
			if m.Step == api.PairTries {
				trial.Untried = append(trial.Untried, m)
			}
		case now.Sub(missingSince(session{epoch, m.Node})) >= handshakePatience:
			trial.Silent = append(trial.Silent, m.Node)
		}
	}
	slices.Sort(trial.Silent)
	trial.Silent = trial.Silent[:min(len(trial.Silent), api.MaxSilentPeers)]
	return trial
}
