package membership_test

import (
	"context"
	"net/netip"
	"testing"
	"time"
)

func TestEchoTellsDistanceFromSilence(t *testing.T) { simulate(t, testEchoTellsDistanceFromSilence) }

func testEchoTellsDistanceFromSilence(t *testing.T, r *ring) {
	r.network.delay = 160 * time.Millisecond
	near, far := r.start("near", 0, key), r.start("far", 0, key)
	addr := netip.MustParseAddrPort(far.addr)
	echo := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return near.Echo(ctx, far.id, addr)
	}
	if err := echo(); err != nil {
		t.Error(err)
	}
	far.kill()
	if echo() == nil {
		t.Error("a closed port answers")
	}
}
