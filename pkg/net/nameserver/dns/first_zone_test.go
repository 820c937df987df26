package dns

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/api"
)

func TestQueriesWaitForTheFirstZone(t *testing.T) {
	task, door := netip.MustParseAddr("10.128.0.11"), netip.MustParseAddr("192.0.2.1")
	zone := api.Zone{Clients: map[netip.Addr]api.NameClient{task: {}}, Routes: map[string]bool{"web.internal": true}, Door: door}
	zone.Tasks = map[api.TaskID]netip.Addr{"web": task}
	for _, tt := range []struct {
		zoneAfter, replyAfter time.Duration
		code, records         int
	}{
		{firstZoneWait - 1, firstZoneWait - 1, dns.RcodeSuccess, 1},
		{firstZoneWait + 1, firstZoneWait, dns.RcodeServerFailure, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			server, began := New(Config{}), time.Now()
			time.AfterFunc(tt.zoneAfter, func() { server.Set(zone) })
			reply := server.answer(t.Context(), client{task: "web"}, new(dns.Msg).SetQuestion("web.internal.", dns.TypeA))
			if took := time.Since(began); took != tt.replyAfter || reply.Rcode != tt.code || len(reply.Answer) != tt.records {
				t.Errorf("want %+v, got after %v:\n%v", tt, took, reply)
			}
		})
	}
}
