package store

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func applyReceipt(t *testing.T, s *Store, r Receipt, changes ...api.Change) (refusal any) {
	t.Helper()
	entry, err := EncodeBy(api.Author{}, []*Receipt{&r}, changes)
	if err != nil {
		t.Fatal(err)
	}
	return s.Apply(s.Index()+1, entry)
}

// A receipt is stored with its changes or not at all, and is a part of the saved state.
func TestReceipts(t *testing.T) {
	s, node := New(), api.Change{Node: &api.Node{ID: "n"}}
	applyReceipt(t, s, Receipt{Call: "made", At: noon, Result: json.RawMessage(`{"a":1}`), Final: true}, node)
	if applyReceipt(t, s, Receipt{Call: "refused", At: noon}, node) == nil {
		t.Fatal("the node was created twice")
	}
	var saved bytes.Buffer
	write, _ := s.Save()
	restored := New()
	if err := write(&saved); err != nil {
		t.Fatal(err)
	}
	if err := restored.Restore(&saved); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Store{s, restored} {
		got, _ := s.Receipt("made")
		if diff := cmp.Diff(&Receipt{Call: "made", At: noon, Index: 1, Result: json.RawMessage(`{"a":1}`), Final: true}, got); diff != "" {
			t.Error(diff)
		}
		if got, _ := s.Receipt("refused"); got != nil {
			t.Errorf("a refused entry has left %+v", got)
		}
	}
}

func TestReceiptsAreBounded(t *testing.T) {
	large := json.RawMessage(strconv.Quote(strings.Repeat("x", maxReceiptBytes/4)))
	for name, c := range map[string]struct {
		count  int
		gap    time.Duration
		result json.RawMessage
	}{
		"number": {maxReceipts + 1, time.Millisecond, nil},
		"size":   {4, time.Millisecond, large},
		"age":    {3, maxReceiptAge, nil},
	} {
		s := New()
		for i := range c.count {
			applyReceipt(t, s, Receipt{Call: strconv.Itoa(i), At: noon.Add(time.Duration(i) * c.gap), Result: c.result})
		}
		first, forgotten := s.Receipt("0")
		if second, _ := s.Receipt("1"); first != nil || second == nil || !forgotten.Equal(noon) {
			t.Errorf("%s: the first receipt is kept: %v; the second: %v; forgotten up to %v", name, first != nil, second != nil, forgotten)
		}
	}
}
