package network

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func encodedAs(t testing.TB, id string, value any) *api.Record {
	t.Helper()
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return &api.Record{ID: id, Value: data}
}

// All records have the same ID, so each case also shows that a new version replaces what was known of the last.
func TestSummaryOfAList(t *testing.T) {
	full := AddressList{
		Ranges:    []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8::/32")},
		Blocked:   true,
		OpenEnded: true,
	}
	for field, value := range reflect.ValueOf(full).Fields() {
		if value.IsZero() {
			t.Fatalf("the test does not fill AddressList.%s", field.Name)
		}
	}
	// laterList has fields that a later version might add.
	type laterList struct {
		AddressList
		Description string      `json:"description"`
		Sources     []string    `json:"sources,omitempty"`
		Previous    AddressList `json:"previous,omitzero"`
	}
	const misleading = `a/b/c "blocked":true`
	for _, c := range []struct {
		name string
		list any
	}{
		{"every field", full},
		{"no field", AddressList{}},
		{"not blocked", AddressList{Ranges: full.Ranges, OpenEnded: true}},
		{"a description", laterList{AddressList: AddressList{Ranges: full.Ranges}, Description: misleading}},
		{"an array after the block", laterList{AddressList: full, Sources: []string{"https://example.com/drop.txt"}}},
		{"a blocked list inside", laterList{AddressList: AddressList{Ranges: full.Ranges[:1]}, Previous: full}},
	} {
		record := encodedAs(t, misleading, c.list)
		var decoded AddressList
		if err := json.Unmarshal(record.Value, &decoded); err != nil {
			t.Fatal(err)
		}
		got := summary{size: ListSize(record), blocked: IsBlockedList(record)}
		want := summary{size: len(decoded.Ranges), blocked: decoded.Blocked}
		if got != want {
			t.Errorf("%s: summary = %+v, want %+v; record: %s", c.name, got, want, record.Value)
		}
	}
}

func TestUnreadableListBlocksNothing(t *testing.T) {
	record := &api.Record{ID: "bans", Value: []byte(`{"ranges":"192.0.2.0/24","blocked":true}`)}
	if size, blocked := ListSize(record), IsBlockedList(record); size != 0 || blocked {
		t.Errorf("size = %d, blocked = %t, want 0 and false", size, blocked)
	}
}

func TestCountBlocks(t *testing.T) {
	blocks := Blocks{}
	for i := range 3 {
		blocks[netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), 32)] = int64(i)
		if got := CountBlocks(encodedAs(t, "0", blocks)); got != len(blocks) {
			t.Errorf("CountBlocks = %d, want %d", got, len(blocks))
		}
	}
}

// Each change of the state asks all lists for their block. A manager and its agent ask in turn, each for its own copy.
func TestRecordIsDecodedOnce(t *testing.T) {
	list := AddressList{Ranges: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, Blocked: true}
	ofManager := encodedAs(t, "bans", list)
	ofAgent := encodedAs(t, "bans", list)
	allocations := testing.AllocsPerRun(10, func() {
		IsBlockedList(ofManager)
		IsBlockedList(ofAgent)
	})
	if allocations != 0 {
		t.Errorf("known records take %v allocations, want 0", allocations)
	}
}

func TestSummariesOfRemovedRecordsGo(t *testing.T) {
	s := newSummaries(summarizeList)
	s.of(encodedAs(t, "bans", AddressList{}))
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		runtime.GC()
		s.mu.Lock()
		left := len(s.known)
		s.mu.Unlock()
		if left == 0 {
			return
		}
	}
	t.Error("the summary has outlived its record")
}
