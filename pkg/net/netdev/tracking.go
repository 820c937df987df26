package netdev

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// From linux/netfilter/nfnetlink_conntrack.h.
const (
	ctGetStatsCPU     = 4
	ctStatInsertFails = 9
	ctStatDrop        = 10
	ctStatEarlyDrop   = 11
)

// Tracking reads the connection tracking of the thread's network namespace. It returns nil if the kernel has not loaded it.
func Tracking() (*api.Tracking, error) {
	entries, err := trackingSetting("count")
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	t := &api.Tracking{Entries: entries}
	if t.Limit, err = trackingSetting("max"); err != nil {
		return nil, err
	}
	if err := addFailures(t); err != nil {
		return nil, fmt.Errorf("read the counters of connection tracking: %w", err)
	}
	return t, nil
}

func trackingSetting(name string) (uint64, error) {
	text, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_" + name)
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
}

// addFailures sums up the counters of all CPUs. It asks by netlink, because some kernels lack /proc/net/stat/nf_conntrack.
func addFailures(t *api.Tracking) error {
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|ctGetStatsCPU, unix.NLM_F_DUMP)
	req.AddData(&nl.Nfgenmsg{Version: nl.NFNETLINK_V0})
	cpus, err := req.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil {
		return err
	}
	sums := map[uint16]*uint64{ctStatInsertFails: &t.InsertFailed, ctStatDrop: &t.Drop, ctStatEarlyDrop: &t.EarlyDrop}
	for _, cpu := range cpus {
		counters, err := nl.ParseRouteAttr(cpu[nl.SizeofNfgenmsg:])
		if err != nil {
			return err
		}
		for _, c := range counters {
			if sum := sums[c.Attr.Type]; sum != nil {
				*sum += uint64(binary.BigEndian.Uint32(c.Value))
			}
		}
	}
	return nil
}

// A TrackingWatch looks back about trackingSamples times trackingRest.
const (
	trackingSamples = 10
	trackingRest    = time.Minute
)

// TrackingWatch tells the recent failures of connection tracking from old ones. The kernel's counters have no times.
type TrackingWatch struct {
	// Read is Tracking, except in tests.
	Read func() (*api.Tracking, error)

	mu      sync.Mutex
	samples []trackingSample // the oldest first
}

type trackingSample struct {
	*api.Tracking
	at time.Time
}

// Run takes samples until ctx ends.
func (w *TrackingWatch) Run(ctx context.Context) error {
	for {
		if now, _ := w.Read(); now != nil { // Recent reports an error
			w.mu.Lock()
			w.samples = append(w.samples, trackingSample{now, time.Now()})
			w.samples = w.samples[max(0, len(w.samples)-trackingSamples):]
			w.mu.Unlock()
		}
		if !wait.Sleep(ctx, trackingRest) {
			return nil
		}
	}
}

// Recent is Tracking with only the failures of the last ten minutes, or since Run began.
func (w *TrackingWatch) Recent() (*api.Tracking, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, err := w.Read()
	if now == nil {
		return nil, err
	}
	oldest := trackingSample{now, time.Now()}
	if len(w.samples) > 0 {
		oldest = w.samples[0]
	}
	since := func(is, was uint64) uint64 { return uint64(uint32(is - was)) } // each CPU's counter has 32 bits
	return &api.Tracking{
		Entries: now.Entries, Limit: now.Limit, Period: max(time.Since(oldest.at), time.Second),
		InsertFailed: since(now.InsertFailed, oldest.InsertFailed),
		Drop:         since(now.Drop, oldest.Drop),
		EarlyDrop:    since(now.EarlyDrop, oldest.EarlyDrop),
	}, nil
}
