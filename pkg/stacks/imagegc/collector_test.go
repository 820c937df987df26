package imagegc

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// recorder accepts the deadlines that a server sets.
type recorder struct{ *httptest.ResponseRecorder }

func (recorder) SetReadDeadline(time.Time) error  { return nil }
func (recorder) SetWriteDeadline(time.Time) error { return nil }

// inProcess passes requests to a handler.
type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(req *http.Request) (*http.Response, error) {
	res := recorder{httptest.NewRecorder()}
	p.ServeHTTP(res, req)
	if err := req.Context().Err(); err != nil {
		return nil, err
	}
	return res.Result(), nil
}

// The node with the most room hangs in each pull. Only the first image waits for it.
func TestCopiesBesideAHangingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, hanging, sound := node("a"), node("b").with(roomy), node("c")
		var changes []api.Change
		var digests []string
		for i := range 5 {
			name := fmt.Sprint("web", i)
			digests, source.Images = append(digests, name), append(source.Images, inUse(name))
			task := api.TaskSpec{Image: name, Pin: api.ImagePin{Digest: name}}
			changes = append(changes, api.Change{Service: &api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{Name: name, Task: task}}})
		}
		var mu sync.Mutex
		var copied []string
		muxes := map[string]*rpc.Mux{}
		for i, e := range []*engine{source, hanging, sound} {
			e.node.ID, e.node.State, e.node.Addr = api.NodeID(e.Engine), api.NodeReady, netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
			mux := rpc.NewMux()
			changes, muxes[e.node.APIAddr()] = append(changes, api.Change{Node: e.node}), mux
			rpc.Serve(mux, api.CallNodeImages, func(context.Context, *api.NodeImagesRequest) (*api.NodeImages, error) { return e.NodeImages, nil })
			rpc.Serve(mux, feature.CallFetchImage, func(ctx context.Context, req *feature.FetchImage) (*feature.FetchedImage, error) {
				if e == hanging {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				mu.Lock()
				defer mu.Unlock()
				copied, e.Images = append(copied, req.Pin.Digest), append(e.Images, inUse(req.Pin.Digest))
				return &feature.FetchedImage{}, nil
			})
		}
		state := store.New()
		if entry, err := store.Encode(changes); err != nil || state.Apply(1, entry) != nil {
			t.Fatal("cannot store the state", err)
		}
		m := &feature.Manager{
			Replica: &leader.Replica{Store: state}, Now: time.Now, Log: slog.New(slog.DiscardHandler),
			Peers: rpc.NewPoolOver(func(addr, _ string) http.RoundTripper { return inProcess{muxes[addr]} }),
		}
		go (&collector{releases: func(*api.Snapshot) ([]api.Release, error) { return nil, nil }}).run(t.Context(), m)
		time.Sleep(deliveryTimeout + 3*interval)
		mu.Lock()
		defer mu.Unlock()
		if diff := cmp.Diff(digests, slices.Sorted(slices.Values(copied))); diff != "" {
			t.Errorf("the copies on c (-want +got):\n%s", diff)
		}
	})
}
