package agents

import (
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// recordedMachine is the machine at a node's recorded address.
type recordedMachine struct{ responds bool }

func (m recordedMachine) RoundTrip(r *http.Request) (*http.Response, error) {
	if !m.responds {
		return nil, errors.New("no route to host")
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": r.Header["Content-Type"]}, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

func TestRefuseCopy(t *testing.T) {
	recorded, other := netip.MustParseAddrPort("192.0.2.1:2377"), netip.MustParseAddrPort("192.0.2.2:2377")
	for name, tt := range map[string]struct {
		report   api.Report
		responds bool
		silence  time.Duration // since the last report from the recorded address
		want     string        // the original or an error's code; "": accepted
	}{
		"the original":         {api.Report{Addr: recorded}, true, 0, ""},
		"without an address":   {api.Report{}, true, 0, ""},
		"a copy":               {api.Report{Addr: other}, true, time.Hour, "192.0.2.1"},
		"the original is slow": {api.Report{Addr: other}, false, time.Second, string(api.CodeUnavailable)},
		"the node has moved":   {api.Report{Addr: other}, false, api.DefaultLease / 2, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			now := time.Now()
			s := &Server{Manager: &feature.Manager{
				Now:   func() time.Time { return now },
				Peers: rpc.NewPoolOver(func(string, string) http.RoundTripper { return recordedMachine{tt.responds} }),
			}}
			node := &api.Node{ID: "n", State: api.NodeReady, Addr: recorded.Addr(), APIPort: recorded.Port()}
			s.refuseCopy(t.Context(), node, &api.Report{Addr: recorded}, api.DefaultLease)
			now = now.Add(tt.silence)
			got := ""
			if refusal, err := s.refuseCopy(t.Context(), node, &tt.report, api.DefaultLease); err != nil {
				got = string(api.CodeOf(err))
			} else if refusal != nil {
				got = refusal.Original.String()
			}
			if got != tt.want {
				t.Errorf("%s: %q, want %q", name, got, tt.want)
			}
		})
	}
}
