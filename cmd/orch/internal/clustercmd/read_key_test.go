package clustercmd

import (
	"crypto/rand"
	"io"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/base/seal"
)

func TestReadKeyFromSavedOutput(t *testing.T) {
	key := seal.NewUnlockKey(rand.Reader).Text()
	var unlock, backup strings.Builder
	printUnlockKey(&unlock, key)
	printBackupKey(&backup, key)
	for text, want := range map[string]string{key: key, unlock.String(): key, backup.String(): key, "wrong\nkey\n": "wrong"} {
		if got, err := readKey(strings.NewReader(text), io.Discard, "Key"); got != want || err != nil {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
