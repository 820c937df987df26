package metrics

import (
	"bytes"
	"io"
	"net/http"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// manyPorts has 1,000 UDP ports and 100 TCP ports with a backend each. Ten TCP ports have had clients.
func manyPorts() Sources {
	var stats dataplane.Stats
	for i := range uint16(1100) {
		f := dataplane.FrontendStats{FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: 20000 + i, Protocol: api.UDP}, Service: "shop_voice"}
		if i < 100 {
			f.Protocol = api.TCP
		}
		if i < 10 {
			f.Handshakes.Counts[3] = 1
		}
		stats.Frontends = append(stats.Frontends, f)
		stats.Backends = append(stats.Backends, dataplane.BackendStats{Frontend: f.FrontendKey, Service: f.Service, Addr: netip.MustParseAddr("10.128.0.5"), Port: f.Port})
	}
	src := sources()
	src.Dataplane = counted(stats)
	return src
}

func TestSizeOfAScrape(t *testing.T) {
	resp, err := http.Get("http://" + serve(t, manyPorts()) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]int{
		`protocol="udp"`: 1000 * 7,      // packets, bytes and flows of the frontend and the backend, and open flows
		`protocol="tcp"`: 100*9 + 10*18, // also waits and resets, and the histograms
	}
	got := map[string]int{}
	for label := range want {
		got[label] = bytes.Count(text, []byte(label))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("series (-want +got):\n%s", diff)
	}
	if limit := 1_100_000; len(text) > limit {
		t.Errorf("the scrape has %d bytes, more than %d", len(text), limit)
	}
}
