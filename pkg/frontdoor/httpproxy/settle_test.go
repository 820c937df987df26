package httpproxy

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// A task may stop when settle returns. Time in which the front door stood still has brought no request to the task.
func TestSettle(t *testing.T) {
	for name, test := range map[string]struct{ request, standstill, want time.Duration }{
		"short requests":           {request: 20*settleStep - 1, want: 20 * settleStep},
		"long requests":            {request: time.Hour, want: onTheWay},
		"a standstill of a second": {request: time.Hour, standstill: time.Second, want: time.Second + onTheWay - longestStep},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var draining []*target
				for range 2 {
					old := newTarget("old", netip.AddrPort{}, false, poolKey{})
					old.acquire()
					old.leave()
					time.AfterFunc(test.request, old.release)
					draining = append(draining, old)
				}
				began := time.Now()
				err := settle(t.Context(), draining, defaultLimits.settle, func(ctx context.Context, d time.Duration) bool {
					return wait.Sleep(ctx, max(d, test.standstill-time.Since(began)))
				})
				if took := time.Since(began); err != nil || took != test.want {
					t.Errorf("returned %v after %v, want nil after %v", err, took, test.want)
				}
			})
		})
	}
}
