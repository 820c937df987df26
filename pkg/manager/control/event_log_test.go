package control

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A caller that asks for the past gets it first, and then what happens.
func TestPastEvents(t *testing.T) {
	s := newSite(t)
	ctx, stop := context.WithCancel(deadline(t))
	done := make(chan error, 1)
	go func() { done <- s.Observe.RecordEvents(ctx) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	start := time.Now().Add(-time.Minute)
	create := func(name string) {
		must(s.Replica.Commit(deadline(t), []api.Change{{Service: &api.Service{ID: api.ServiceID(name), Spec: spec(name)}}}))
	}
	var past []string
	until(t, "the log has begun, and has an event", func() error {
		create(newID())
		err := s.Observe.Events(ctx, &api.EventsRequest{Since: start}, func(told *api.Events) error {
			if past = inWords(told); len(past) == 0 {
				return errors.New("nothing is recorded")
			}
			return io.EOF
		})
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	var got []string
	listening, enough := context.WithCancel(ctx)
	defer enough()
	err := s.Observe.Events(listening, &api.EventsRequest{Since: start}, func(told *api.Events) error {
		if got == nil {
			create("two")
		}
		if got = append(got, inWords(told)...); slices.Contains(got, "service two created: ") {
			enough()
		}
		return nil
	})
	if diff := cmp.Diff(past, got[:min(len(past), len(got))]); diff != "" || got[len(got)-1] != "service two created: " {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
