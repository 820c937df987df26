package clustercmd

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A backup replaces a file only when it is complete, and only its owner can read it.
func TestBackupIsWholeOrAbsent(t *testing.T) {
	var content bytes.Buffer
	err := statefile.Write(&content, statefile.Header{Cluster: "c1", Index: 42}, seal.NewUnlockKey(rand.Reader), rand.Reader, func(w io.Writer) error {
		_, err := io.WriteString(w, strings.Repeat("state", 100_000))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	var broken error
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallBackupKey, func(context.Context, *api.BackupKeyRequest) (*api.BackupKey, error) {
		return &api.BackupKey{Key: "the-key", Made: true}, nil
	})
	rpc.ServeDownload(mux, api.CallBackup, func(context.Context, *api.Empty) (io.ReadCloser, error) {
		if broken != nil {
			return io.NopCloser(io.MultiReader(bytes.NewReader(content.Bytes()[:100_000]), failingReader{broken})), nil
		}
		return io.NopCloser(bytes.NewReader(content.Bytes())), nil
	})
	host, file := "unix://"+clitest.ServeLocal(t, mux), filepath.Join(t.TempDir(), "backup")

	out, err := orch.Output("--host", host, "cluster", "backup", file)
	if err != nil || !strings.Contains(out, "backup of cluster c1 at index 42") || !strings.Contains(out, "the-key") {
		t.Errorf("%q, %v", out, err)
	}
	broken = errors.New("the manager is gone")
	if out, err := orch.Output("--host", host, "cluster", "backup", file); err == nil {
		t.Errorf("half a backup was accepted: %s", out)
	}
	got, err := os.ReadFile(file)
	if err != nil || !bytes.Equal(got, content.Bytes()) {
		t.Errorf("the file has %d bytes, want %d: %v", len(got), content.Len(), err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	if left, _ := os.ReadDir(filepath.Dir(file)); len(left) != 1 {
		t.Errorf("files beside the backup: %v", left)
	}
}

type failingReader struct{ error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.error }
