package docker

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockertest"
)

// The engine completes a creation even if the caller has stopped waiting. The task may have
// been removed by then.
func TestContainerIsMadeLate(t *testing.T) {
	asked, late, made := make(chan struct{}), make(chan struct{}), make(chan struct{})
	host := dockertest.Relay(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/containers/create") {
			engine.ServeHTTP(w, r)
			return
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		close(asked)
		<-late
		answer := httptest.NewRecorder()
		engine.ServeHTTP(answer, r.WithContext(context.WithoutCancel(r.Context())))
		if answer.Code != http.StatusCreated {
			t.Errorf("the engine made nothing: %v", answer)
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes()) // the client may be gone
		close(made)
	})
	e := newEngine(t, func(c *Config) { c.Host = host })
	if err := e.EnsureSandboxImage(t.Context()); err != nil {
		t.Fatal(err)
	}
	task := newTask("serve")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := e.CreateSandbox(ctx, task, api.SandboxNet{})
		ended <- err
	}()
	<-asked
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("a start that is given up: %v", err)
	}
	if err := e.RemoveTask(t.Context(), task.ID); err != nil {
		t.Fatal(err)
	}
	close(late)
	<-made
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		left, err := e.list(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(left) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("left for good: %v", left)
		}
	}
}

// When a node leaves, a container that cannot be removed does not prevent the removal of
// anything else, in particular of secrets.
func TestPurgeGoesOn(t *testing.T) {
	var stuck atomic.Value
	stuck.Store("none")
	host := dockertest.Relay(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, stuck.Load().(string)) {
			http.Error(w, `{"message": "device or resource busy"}`, http.StatusInternalServerError)
			return
		}
		engine.ServeHTTP(w, r)
	})
	e := newEngine(t, func(c *Config) { c.Host = host })
	busy, other := newTask("serve"), newTask("serve")
	for _, task := range []*api.Task{busy, other} {
		task.Spec.Files = []api.FileRef{{Target: "/run/secrets/key"}}
		placeFiles(t, e, task, [][]byte{[]byte("secret")})
		startTask(t, e, task)
	}
	s, err := e.Task(t.Context(), busy.ID)
	if err != nil {
		t.Fatal(err)
	}
	stuck.Store(s.ContainerID)
	if err := e.Purge(t.Context()); err == nil || !strings.Contains(err.Error(), "device or resource busy") {
		t.Errorf("a container cannot be removed: %v", err)
	}
	left, err := e.list(t.Context())
	if err != nil || len(left) != 1 || left[0].ID != s.ContainerID {
		t.Errorf("left: %+v, %v", left, err)
	}
	if ids, err := e.tasksWithFiles(); err != nil || len(ids) != 0 {
		t.Errorf("secrets of %v are left, %v", ids, err)
	}
	stuck.Store("none")
}

// Another process may be removing the same container, and fail.
func TestRemovalByOthersFails(t *testing.T) {
	host := dockertest.Relay(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.Method == http.MethodDelete:
			w.WriteHeader(http.StatusConflict)
			_, _ = io.WriteString(w, `{"message": "removal of container c is already in progress"}`)
		case strings.HasSuffix(r.URL.Path, "/wait"):
			_, _ = io.WriteString(w, `{"StatusCode": 0, "Error": {"Message": "device or resource busy"}}`)
		default:
			engine.ServeHTTP(w, r)
		}
	})
	e := newEngine(t, func(c *Config) { c.Host = host })
	if err := e.remove(t.Context(), "c"); err == nil || err.Error() != "device or resource busy" {
		t.Errorf("it is held for removed: %v", err)
	}
}
