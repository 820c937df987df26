package control

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"strings"
	"testing"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Any manager can back up the whole state, with --stale even without a quorum.
func TestBackup(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	secret := &api.File{ID: "f1", Class: api.ClassSecret, Name: "key", Data: []byte(planted)}
	record := &api.Record{Kind: "note", ID: "a", Value: []byte(`"kept"`)}
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{File: secret}, {Record: record}} })
	if _, err := g.leader(t).Settings.Backup(t.Context(), &api.Empty{}); err == nil {
		t.Error("a backup without a key")
	}
	var key *api.BackupKey
	g.call(t, func(p *peer) (err error) {
		made, err := rpc.Do(deadline(t), p.client, api.CallBackupKey, &api.BackupKeyRequest{})
		if err == nil && (key == nil || made.Made) {
			key = made
		}
		return err
	})
	for _, p := range g.managers {
		var file []byte
		until(t, "a manager returns a backup", func() (err error) {
			file, err = fetch(rpc.WithRead(deadline(t), api.ReadConsistent), p)
			return err
		})
		checkBackup(t, g, file, key.Key)
	}

	followers := g.followers(t)
	want := g.leader(t)
	until(t, "all have the same state", func() error {
		if a, b := followers[0].Replica.Index(), want.Replica.Index(); a != b {
			return errBehind
		}
		return nil
	})
	want.stop()
	followers[1].stop()
	if _, err := fetch(rpc.WithRead(deadline(t), api.ReadConsistent), followers[0]); err == nil {
		t.Error("a consistent backup without a quorum")
	}
	file, err := fetch(rpc.WithRead(deadline(t), api.ReadStale), followers[0])
	if err != nil {
		t.Fatal(err)
	}
	checkBackup(t, g, file, key.Key)
}

var errBehind = api.Errorf(api.CodeUnavailable, "it is behind")

func fetch(ctx context.Context, from *peer) ([]byte, error) {
	content, err := rpc.Download(ctx, from.client, api.CallBackup, &api.Empty{})
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(content)
}

// checkBackup checks that a backup matches the managers' state.
func checkBackup(t *testing.T, g *group, file []byte, text string) {
	t.Helper()
	if strings.Contains(string(file), planted) || bytes.Contains(file, g.cluster.Authority.Key) {
		t.Error("a secret can be read in the backup")
	}
	key := must(seal.ParseUnlockKey(text))
	restored := store.New()
	head, err := statefile.Read(bytes.NewReader(file), key, rand.Reader, restored.Restore)
	if err != nil {
		t.Fatal(err)
	}
	was := restored.Snapshot()
	if head.Cluster != g.cluster.ID || head.Index != was.Index {
		t.Errorf("its header is %+v", head)
	}
	if note, err := (api.RecordKind[string]{Name: "note"}).Get(was, "a"); note == nil || *note != "kept" {
		t.Errorf("the backup has the records %v: %v", was.Records, err)
	}
	if f := was.Files["f1"]; len(was.Files) != 1 || f == nil || string(f.Data) != planted || string(was.Cluster.BackupKey) != string(key) {
		t.Errorf("the backup has the files %v, or another key", was.Files)
	}
}

func TestBackupKey(t *testing.T) {
	s := newSite(t)
	first := must(s.Settings.BackupKey(t.Context(), &api.BackupKeyRequest{}))
	again := must(s.Settings.BackupKey(t.Context(), &api.BackupKeyRequest{}))
	other := must(s.Settings.BackupKey(t.Context(), &api.BackupKeyRequest{Rotate: true}))
	if !first.Made || again.Made || again.Key != first.Key || !other.Made || other.Key == first.Key {
		t.Errorf("keys %+v, %+v, and rotated %+v", first, again, other)
	}
	if view := fullView(s.Node, s.Replica.Snapshot()); view.Changes[0].Cluster.BackupKey != nil {
		t.Error("a node's view has the backup key")
	}
	if strings.Contains(s.log.String(), other.Key) {
		t.Error("the log has the backup key")
	}
}
