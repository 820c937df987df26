package store_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
)

func file(modified api.Index, id, stack string) api.Change {
	return api.Change{File: &api.File{
		ID: api.FileID(id), Meta: api.Meta{Modified: modified}, Class: api.ClassSecret, Name: "password", Stack: stack, Data: []byte(id),
	}}
}

// The name of a user's secret is unique. A stack's secret has several versions of one name.
func TestFiles(t *testing.T) {
	s := store.New()
	apply(t, s, 1, file(0, "a", ""), file(0, "v1", "blog"), file(0, "v2", "blog"))
	var conflict *store.ConflictError
	if err, _ := s.Apply(2, encode(t, file(0, "b", ""))).(error); !errors.As(err, &conflict) || conflict.Claim != "secret name password" {
		t.Errorf("a second secret with the name: %v", err)
	}
	config := file(0, "c", "")
	config.File.Class = api.ClassConfig
	apply(t, s, 3, config, api.DeleteFile(&api.File{ID: "v1", Meta: api.Meta{Modified: 1}}))

	restored := store.New()
	if err := restored.Restore(bytes.NewReader(save(t, s))); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*store.Store{s, restored} {
		var got []string
		for _, f := range api.Sorted(s.Snapshot().Files) {
			got = append(got, string(f.Class)+" "+string(f.ID)+" "+string(f.Data))
		}
		if diff := cmp.Diff([]string{"secret a a", "config c c", "secret v2 v2"}, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
