package store_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
)

type note struct {
	Text string   `json:"text"`
	Tags []string `json:"tags,omitempty"`
}

var (
	notes  = api.RecordKind[note]{Name: "note"}
	counts = api.RecordKind[int]{Name: "note count"}
)

func put[T any](t *testing.T, kind api.RecordKind[T], snap *api.Snapshot, id string, value T) []api.Change {
	t.Helper()
	changes, err := kind.Put(snap, id, &value)
	if err != nil {
		t.Fatal(err)
	}
	return changes
}

func wantRecords[T any](t *testing.T, kind api.RecordKind[T], snap *api.Snapshot, want map[string]*T) {
	t.Helper()
	got, err := kind.All(snap)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%s records: %v (-want +got):\n%s", kind.Name, err, diff)
	}
}

func savedText(t *testing.T, s *store.Store) string {
	t.Helper()
	var text strings.Builder
	save, err := s.Save()
	if err == nil {
		err = save(&text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestRecordsArePutAndDeleted(t *testing.T) {
	s := store.New()
	apply(t, s, 1, put(t, notes, s.Snapshot(), "a", note{Text: "<one>"})...)
	apply(t, s, 2, put(t, counts, s.Snapshot(), "a", 7)...)
	apply(t, s, 3, put(t, notes, s.Snapshot(), "b/c", note{Tags: []string{"x"}})...)
	before := s.Snapshot()
	if again := put(t, notes, before, "a", note{Text: "<one>"}); len(again) != 0 {
		t.Errorf("the same value makes the changes %+v", again)
	}
	edited, _ := notes.Get(before, "b/c")
	edited.Tags[0] = "y"
	changes := append(put(t, notes, before, "b/c", *edited), notes.Delete(before, "a")...)
	planned := store.After(before, changes)
	apply(t, s, 4, changes...)

	now := s.Snapshot()
	wantRecords(t, notes, before, map[string]*note{"a": {Text: "<one>"}, "b/c": {Tags: []string{"x"}}})
	wantRecords(t, notes, now, map[string]*note{"b/c": {Tags: []string{"y"}}})
	wantRecords(t, counts, now, map[string]*int{"a": new(7)})
	if gone, err := notes.Get(now, "a"); gone != nil || err != nil {
		t.Errorf("a deleted record is %v, %v", gone, err)
	}
	if got := now.Records["note/b/c"].Meta; got != (api.Meta{Created: 3, Modified: 4}) {
		t.Errorf("the versions are %+v", got)
	}
	if diff := cmp.Diff(now.Records, planned.Records); diff != "" {
		t.Errorf("records (-stored +After):\n%s", diff)
	}
}

func TestRecordsHaveVersions(t *testing.T) {
	s := store.New()
	empty := s.Snapshot()
	apply(t, s, 1, put(t, counts, empty, "a", 1)...)
	first := s.Snapshot()
	apply(t, s, 2, put(t, counts, first, "a", 2)...)
	for want, changes := range map[string][]api.Change{
		"exists already":                                put(t, counts, empty, "a", 3),
		"was changed meanwhile":                         put(t, counts, first, "a", 3),
		"was changed meanwhile (version 2, expected 1)": counts.Delete(first, "a"),
	} {
		err, _ := s.Apply(s.Index()+1, encode(t, append(put(t, counts, empty, "b", 1), changes...)...)).(error)
		if !errors.Is(err, store.ErrConflict) || !strings.Contains(err.Error(), "record note count/a "+want) {
			t.Errorf("the answer is %v, want %q", err, want)
		}
	}
	wantRecords(t, counts, s.Snapshot(), map[string]*int{"a": new(2)})
}

// Planners build on each other's changes, and the store gets one list.
func TestPlansOfRecordsMerge(t *testing.T) {
	s := store.New()
	apply(t, s, 1, put(t, counts, s.Snapshot(), "old", 1)...)
	snap := s.Snapshot()
	first := api.Merge(put(t, counts, snap, "old", 2), put(t, counts, snap, "brief", 1), put(t, notes, snap, "old", note{}))
	snap = snap.With(first)
	apply(t, s, 2, api.Merge(first, put(t, counts, snap, "old", 3), counts.Delete(snap, "brief"))...)
	wantRecords(t, counts, s.Snapshot(), map[string]*int{"old": new(3)})
	wantRecords(t, notes, s.Snapshot(), map[string]*note{"old": {}})
}

// A manager keeps what a later version has stored: kinds and fields that it does not know.
func TestUnknownRecordsSurvive(t *testing.T) {
	s := store.New()
	const unknown, later = `{"n":12345678901234567890}`, `{"text":"one","owner":"vera"}`
	entry := `{"v":5,"changes":[{"record":{"kind":"x","id":"a","value":` + unknown + `}},{"record":{"kind":"note","id":"a","value":` + later + `}}]}`
	if answer := s.Apply(1, []byte(entry)); answer != nil {
		t.Fatal(answer)
	}
	apply(t, s, 2, append(put(t, notes, s.Snapshot(), "b", note{Text: "<\u2028>"}), service(0, "a", "web", "img"))...)
	text, restored := savedText(t, s), store.New()
	if err := restored.Restore(strings.NewReader(text)); err != nil {
		t.Fatal(err)
	}
	snap := restored.Snapshot()
	if diff := cmp.Diff(s.Snapshot().Records, snap.Records); diff != "" || savedText(t, restored) != text {
		t.Errorf("records (-saved +restored):\n%s", diff)
	}
	if !strings.Contains(text, unknown) || !strings.Contains(text, later) {
		t.Errorf("the saved state is\n%s", text)
	}
	wantRecords(t, notes, snap, map[string]*note{"a": {Text: "one"}, "b": {Text: "<\u2028>"}})
	if _, err := notes.Put(snap, "a", &note{Text: "two"}); !strings.Contains(fmt.Sprint(err), "upgrade all managers") {
		t.Errorf("a put that would drop a field: %v", err)
	}
	if _, err := (api.RecordKind[int]{Name: "x"}).All(snap); !strings.Contains(fmt.Sprint(err), "read x record a") {
		t.Errorf("an unreadable record: %v", err)
	}
	apply(t, restored, 3, notes.Delete(snap, "a")...)
}

func TestInvalidRecords(t *testing.T) {
	s := store.New()
	for _, r := range []api.Record{{Kind: "a"}, {ID: "a"}, {Kind: "a/b", ID: "c"}, {Kind: "a", ID: "\xff"}} {
		if changes, err := (api.RecordKind[int]{Name: r.Kind}).Put(s.Snapshot(), r.ID, new(1)); err == nil {
			t.Errorf("Put accepts %+v", changes[0].Record)
		}
	}
	both := api.Change{Record: &api.Record{Kind: "a", ID: "b"}, File: &api.File{ID: "f"}}
	for _, c := range []api.Change{{Record: &api.Record{Kind: "a"}}, {Record: &api.Record{Kind: "a/b", ID: "c"}}, both} {
		if s.Apply(s.Index()+1, encode(t, c)) == nil {
			t.Errorf("the store accepts %+v", c.Record)
		}
	}
}
