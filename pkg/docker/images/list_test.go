package images

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// newFailingLists returns the store of a mock engine with one image, whose first lists fail with a status.
func newFailingLists(t *testing.T, status int, failures int32) *Store {
	t.Helper()
	var lists atomic.Int32
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.45")
		w.Header().Set("Content-Type", "application/json")
		switch {
		case !strings.HasSuffix(r.URL.Path, "/images/json"):
		case lists.Add(1) <= failures:
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"message": "content digest sha256:2: not found"}`)
		default:
			_, _ = io.WriteString(w, `[{"Id": "sha256:1"}]`)
		}
	}))
	t.Cleanup(engine.Close)
	store, err := Open("tcp://"+engine.Listener.Addr().String(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store
}

func TestListBesideARemoval(t *testing.T) {
	for _, status := range []int{http.StatusNotFound, http.StatusInternalServerError} {
		existing, err := newFailingLists(t, status, 2).Existing(t.Context())
		if err != nil || !existing["sha256:1"] {
			t.Errorf("after two lists with the status %d: %v, %v; want the image", status, existing, err)
		}
	}
}

func TestListThatKeepsFailing(t *testing.T) {
	_, err := newFailingLists(t, http.StatusNotFound, listAttempts).Existing(t.Context())
	if err == nil || !strings.Contains(err.Error(), "list images: content digest") {
		t.Errorf("%v, want the engine's error", err)
	}
}
