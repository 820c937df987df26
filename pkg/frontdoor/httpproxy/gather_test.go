package httpproxy

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// wroteTo records the sizes of writes.
type wroteTo struct {
	net.Conn
	sizes []int
}

func (w *wroteTo) Write(p []byte) (int, error) {
	w.sizes = append(w.sizes, len(p))
	return len(p), nil
}

func TestGather(t *testing.T) {
	const r = 16406 // a full record
	for name, c := range map[string]struct {
		expected             int
		writes, atOnce, late []int
	}{
		"nothing is expected":    {0, []int{r, 31}, []int{r, 31}, nil},
		"a short write":          {serverBuffers, []int{4118, 4118}, []int{4118, 4118}, nil},
		"HTTP/1.1":               {largeBuffer, []int{r, r, r, 12310, 50}, []int{3*r + 12310, 50}, nil},
		"HTTP/2":                 {largeBuffer, []int{r, 31, r, 31, r, 31, 12319}, []int{3*(r+31) + 12319}, nil},
		"more than the buffer":   {6 << 14, []int{r, r, r, r, r, r}, []int{4 * r, 2 * r}, nil},
		"no record":              {1 << 20, []int{r, 1 << 17}, []int{r, 1 << 17}, nil},
		"the rest does not come": {largeBuffer, []int{r, 31}, nil, []int{r + 31}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				socket := &wroteTo{}
				g := &gatherer{socket: socket}
				g.mayStall.Store(true)
				g.expect(c.expected)
				for _, size := range c.writes {
					if n, err := g.Write(make([]byte, size)); n != size || err != nil {
						t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
					}
				}
				g.mu.Lock() // the timer writes too
				atOnce := socket.sizes
				socket.sizes = nil
				g.mu.Unlock()
				time.Sleep(gatherLimit)
				synctest.Wait()
				if diff := cmp.Diff([][]int{c.atOnce, c.late}, [][]int{atOnce, socket.sizes}); diff != "" {
					t.Errorf("writes at once and late (-want +got):\n%s", diff)
				}
				if g.held != nil {
					t.Error("the idle connection keeps a buffer")
				}
			})
		})
	}
}
