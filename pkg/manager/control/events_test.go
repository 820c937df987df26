package control

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func inWords(told *api.Events) (out []string) {
	for _, e := range told.Events {
		name := e.Name
		if e.Node != "" {
			name += "@" + e.Node
		}
		out = append(out, fmt.Sprintf("%s %s %s: %s", e.Kind, name, e.What, e.Why))
	}
	return out
}

// A stream of events can continue at another manager. The caller learns whether events were
// missed.
func TestEventsGoOn(t *testing.T) {
	s := newSite(t)
	create := func(name string) api.Index {
		return must(s.Replica.Commit(deadline(t), []api.Change{{Service: &api.Service{ID: api.ServiceID(name), Spec: spec(name)}}}))
	}
	// hear returns the first message after an index that has events, or reports missed ones.
	hear := func(after api.Index, begun func()) (heard *api.Events) {
		ctx, enough := context.WithCancel(deadline(t))
		defer enough()
		err := s.Observe.Events(ctx, &api.EventsRequest{After: after}, func(told *api.Events) error {
			begun()
			begun = func() {}
			if heard = told; len(told.Events) > 0 || told.Missed {
				enough()
			}
			return nil
		})
		if api.CodeOf(err) != api.CodeUnavailable {
			t.Errorf("the stream ended with %v", err)
		}
		return heard
	}
	create("before")
	first := hear(0, func() { create("one") })
	if diff := cmp.Diff([]string{"service one created: "}, inWords(first)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	create("two")
	create("three")
	if diff := cmp.Diff([]string{"service two created: ", "service three created: "}, inWords(hear(first.Index, func() {}))); diff != "" {
		t.Errorf("after %d (-want +got):\n%s", first.Index, diff)
	}

	var saved bytes.Buffer
	if err := must(s.Replica.Save())(&saved); err != nil {
		t.Fatal(err)
	}
	if err := s.Replica.Restore(&saved); err != nil { // this drops the history
		t.Fatal(err)
	}
	if told := hear(first.Index, func() {}); !told.Missed || told.Index != s.Replica.Index() {
		t.Errorf("after %d: %+v", first.Index, told)
	}
}
