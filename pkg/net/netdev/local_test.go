package netdev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func addLocalRoute(to string, table int) error {
	_, dst, _ := net.ParseCIDR(to)
	return netlink.RouteAdd(&netlink.Route{Dst: dst, Type: unix.RTN_LOCAL, Table: table, Scope: unix.RT_SCOPE_HOST, LinkIndex: 1})
}

// Each change leads to a look, well before the look that comes in any case.
func TestWatchLocal(t *testing.T) {
	f := newFabric(t)
	card := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
	card.Name = "later0"
	const proxyTable = 100
	always := []string{"127.0.0.0/8", "127.0.0.1/32", "192.0.2.1/32", "::1/128", "2001:db8:1::1/128"}
	steps := []struct {
		change func() error
		want   []string
	}{
		{func() error {
			return errors.Join(netlink.LinkAdd(card), give("later0", netip.MustParsePrefix("203.0.113.7/24")))
		}, []string{"203.0.113.7/32"}},
		{func() error { return give("later0", netip.MustParsePrefix("2001:db8:7::7/128")) }, []string{"203.0.113.7/32", "2001:db8:7::7/128"}},
		{func() error { return netlink.LinkDel(card) }, nil},
		{func() error {
			return errors.Join(addLocalRoute("0.0.0.0/1", proxyTable), addLocalRoute("198.51.100.0/24", unix.RT_TABLE_LOCAL))
		}, []string{"198.51.100.0/24"}},
	}
	in(t, f.node, func() (err error) {
		ctx, cancel := context.WithTimeout(t.Context(), lookInterval/2)
		defer cancel()
		want, got := always, []string{}
		isDone := false
		watchErr := WatchLocal(ctx, func() {
			ranges, listErr := LocalRanges()
			err, got = errors.Join(err, listErr), nil
			for _, r := range ranges {
				got = append(got, r.String())
			}
			switch {
			case !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))):
			case len(steps) == 0:
				isDone = true
				cancel()
			default:
				err = errors.Join(err, steps[0].change())
				want = slices.Concat(always, steps[0].want)
				steps = steps[1:]
			}
		})
		if !isDone {
			return errors.Join(err, watchErr, fmt.Errorf("the ranges are %v, want %v", got, want))
		}
		return errors.Join(err, watchErr)
	})
}
