package images

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// Before version 25, an engine's lookup takes a mirror's 404 as final, although its pull goes on to Docker Hub.
// The engine is a mock, because no test reaches Docker Hub.
func TestImageThatTheMirrorLacks(t *testing.T) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		switch {
		case strings.HasSuffix(r.URL.Path, "/_ping"):
		case strings.HasSuffix(r.URL.Path, "/info"):
			fmt.Fprint(w, `{"ServerVersion": "20.10.24+dfsg1", "RegistryConfig": {"Mirrors": ["http://127.0.0.1:5001/"]}}`)
		case strings.HasSuffix(r.URL.Path, "/distribution/registry-1.docker.io/library/hubonly:1/json"):
			fmt.Fprint(w, `{"Descriptor": {"digest": "sha256:d"}}`)
		default:
			says(http.StatusNotFound, `{"message": "manifest unknown"}`)(w, r)
		}
	}))
	defer engine.Close()
	store, err := OpenThrough(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", engine.Listener.Addr().String())
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	for image, digest := range map[string]string{"hubonly:1": "sha256:d", "none:1": ""} {
		status, err := store.ImageStatus(t.Context(), &api.ImageStatusRequest{Image: image})
		if err != nil || status.Digest != digest || status.Pullable != (digest != "") {
			t.Errorf("%s: %+v, %v", image, status, err)
		}
	}
}
