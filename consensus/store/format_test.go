package store_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/released"
)

// A manager refuses an entry or a saved state by its format. The last release reads 9.
func TestOnlyAdditionsRaiseTheFormat(t *testing.T) {
	released.Add(t, released.SlowStart)
	s := store.New()
	step := func(c api.Change, entryFormat, stateFormat api.Format) {
		t.Helper()
		if entry := string(encode(t, c)); !strings.HasPrefix(entry, fmt.Sprintf(`{"v":%d,`, entryFormat)) {
			t.Errorf("the entry is %s, want format %d", entry, entryFormat)
		}
		apply(t, s, s.Index()+1, c)
		if text := savedText(t, s); !strings.Contains(text, fmt.Sprintf(`"version":%d,`, stateFormat)) {
			t.Errorf("want a state of format %d:\n%s", stateFormat, text)
		}
	}
	step(service(0, "a", "web", "img"), 9, 9)
	slow := service(0, "b", "db", "img")
	slow.Service.Spec.Balance.SlowStart = time.Minute
	step(slow, 10, 10)
	step(service(0, "c", "cache", "img"), 9, 10)
}
