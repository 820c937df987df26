package swarmapi

import (
	"errors"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/pkg/manager/feature"
)

func TestEventsOfAPeriod(t *testing.T) {
	s := &Server{m: &feature.Manager{Now: time.Now}}
	for second := range int64(keptEvents + 2) {
		s.events.add(events.Message{Time: second, TimeNano: second * 1e9})
	}
	var got []int64
	err := s.Events(t.Context(), time.Unix(1, 0), time.Unix(4, 0), func(e events.Message) error {
		got = append(got, e.Time)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "the kept events", got, []int64{2, 3, 4})
}

func TestEventsFollow(t *testing.T) {
	s, enough := &Server{m: &feature.Manager{Now: time.Now}}, errors.New("enough")
	s.events.add(events.Message{Time: 1, TimeNano: 1e9})
	var got []int64
	err := s.Events(t.Context(), time.Unix(1, 0), time.Time{}, func(e events.Message) error {
		if got = append(got, e.Time); len(got) == 3 {
			return enough
		}
		go s.events.add(events.Message{Time: e.Time + 1, TimeNano: e.TimeNano + 1e9})
		return nil
	})
	if !errors.Is(err, enough) {
		t.Fatal(err)
	}
	expect(t, "events", got, []int64{1, 2, 3})
}
