package work

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
)

const (
	sizesWait = 2 * time.Second
	// sizeLife limits the age of a reported size, and the time for measuring one.
	sizeLife = time.Hour
)

// sizes measures volumes. A measurement outlasts its call, so that a later call gets the size of a huge volume.
type sizes struct {
	mu      sync.Mutex
	known   map[string]size
	running map[string]*measurement
}

type size struct {
	bytes int64
	at    time.Time
	took  time.Duration
}

type measurement struct {
	done   chan struct{}
	cancel func()
}

// refresh starts to measure a volume, and returns a channel that is closed afterwards. It returns nil if a slow
// measurement is recent: frequent calls must not keep the disk busy.
func (s *sizes) refresh(name string, measure func(context.Context) (int64, error)) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known, s.running = map[string]size{}, map[string]*measurement{}
	}
	if m := s.running[name]; m != nil {
		return m.done
	}
	if last := s.known[name]; last.took > sizesWait/4 && time.Since(last.at) < min(10*last.took, sizeLife) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), sizeLife)
	m := &measurement{done: make(chan struct{}), cancel: cancel}
	s.running[name] = m
	go func() {
		defer close(m.done)
		defer cancel()
		start := time.Now()
		bytes, err := measure(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.running[name] != m {
			return
		}
		delete(s.running, name)
		delete(s.known, name)
		if err == nil {
			s.known[name] = size{bytes: bytes, at: time.Now(), took: time.Since(start)}
		}
	}()
	return m.done
}

func (s *sizes) recent(names []string) map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.known, func(_ string, old size) bool { return time.Since(old.at) > sizeLife })
	bytes := map[string]int64{}
	for _, name := range names {
		if last, ok := s.known[name]; ok {
			bytes[name] = last.bytes
		}
	}
	return bytes
}

// forget is for volumes whose content is replaced or removed.
func (s *sizes) forget(names ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if m := s.running[name]; m != nil {
			m.cancel()
		}
		delete(s.running, name)
		delete(s.known, name)
	}
}

func (w *Worker) volumeSizes(ctx context.Context, req *api.VolumeNames) (*api.VolumeSizes, error) {
	empty, err := w.emptyScratch(ctx, req.Names)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, sizesWait)
	defer cancel()
	var pending []<-chan struct{}
	for _, name := range req.Names {
		done := w.sizes.refresh(name, func(ctx context.Context) (int64, error) {
			dir, err := w.Engine.VolumePath(ctx, name)
			if err != nil {
				return 0, err
			}
			return tree.Usage(ctx, dir)
		})
		if done != nil {
			pending = append(pending, done)
		}
	}
	for _, done := range pending {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	free, err := tree.Free(w.volumesDir())
	if err != nil {
		return nil, err
	}
	return &api.VolumeSizes{Bytes: w.sizes.recent(req.Names), Empty: empty, Free: free}, nil
}

// emptyScratch returns the scratch volumes without data.
func (w *Worker) emptyScratch(ctx context.Context, names []string) (empty []string, _ error) {
	for _, name := range names {
		if !strings.HasPrefix(name, api.ScratchPrefix) {
			continue
		}
		dir, err := w.Engine.VolumePath(ctx, name)
		if err != nil {
			return nil, err
		}
		if has, err := tree.HasData(ctx, dir); err != nil {
			return nil, err
		} else if !has {
			empty = append(empty, name)
		}
	}
	return empty, nil
}

// volumesDir is on the file system that new volumes get.
func (w *Worker) volumesDir() string {
	dir := filepath.Join(w.Engine.DataDir(), "volumes")
	if _, err := os.Stat(dir); err != nil {
		return w.Engine.DataDir()
	}
	return dir
}
