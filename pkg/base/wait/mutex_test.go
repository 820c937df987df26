package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

// With a sync.RWMutex, the readers' second would never pass.
func TestMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		began := time.Now()
		for range 2 {
			m.RLock()
			time.AfterFunc(time.Second, m.RUnlock)
		}
		go func() {
			synctest.Wait()
			if m.TryRLock() {
				t.Error("a reader has passed a waiting writer")
				m.RUnlock()
			}
		}()
		m.Lock()
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("the writer has waited %v for readers that need 1s", waited)
		}
		m.Unlock()
		if !m.TryRLock() {
			t.Error("a free mutex refuses a reader")
		}
	})
}
