package resume

import (
	"context"
	"errors"
	"io"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestWhatIsRetried(t *testing.T) {
	type attempt = func(context.Context, func(*api.Empty) error) error
	errDial, errRefused := errors.New("no daemon answers"), api.Errorf(api.CodeNotFound, "no such service")
	fails := func(err error) attempt { return func(context.Context, func(*api.Empty) error) error { return err } }
	lostAfter := func(d time.Duration) attempt {
		return func(ctx context.Context, _ func(*api.Empty) error) error {
			httptrace.ContextClientTrace(ctx).GotConn(httptrace.GotConnInfo{})
			time.Sleep(d)
			return io.ErrUnexpectedEOF
		}
	}
	begins := func(_ context.Context, each func(*api.Empty) error) error { return errors.Join(each(nil), errGone) }
	for name, tt := range map[string]struct {
		policy      Policy
		first, then attempt // all attempts succeed after a minute
		want        error
		waiting     int
	}{
		"no daemon":                {Policy{Endless: true}, fails(errDial), fails(nil), errDial, 0},
		"a refusal":                {Policy{Endless: true}, fails(errRefused), fails(nil), errRefused, 0},
		"a change of leader":       {Policy{}, fails(errGone), fails(nil), nil, 0},
		"lost before any message":  {Policy{}, lostAfter(0), fails(nil), nil, 0},
		"no quorum from the start": {Policy{Endless: true}, fails(errGone), fails(errGone), errGone, 0},
		"a long outage":            {Policy{}, begins, fails(errDial), errDial, 0},
		"an endless stream":        {Policy{Endless: true}, begins, fails(errDial), nil, 1},
		"a silent endless stream":  {Policy{Endless: true}, lostAfter(2 * accepted), fails(errDial), nil, 1},
		"at most once, lost":       {Policy{AtMostOnce: true}, lostAfter(0), fails(nil), ErrLost, 0},
		"at most once, not begun":  {Policy{AtMostOnce: true}, fails(errGone), fails(nil), nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, next, waiting := time.Now(), tt.first, 0
			tt.policy.Waiting = func(error) { waiting++ }
			err := Follow(t.Context(), tt.policy, func(ctx context.Context, each func(*api.Empty) error) error {
				if time.Since(start) > time.Minute {
					return nil
				}
				defer func() { next = tt.then }()
				return next(ctx, each)
			}, func(*api.Empty) error { return nil })
			if !errors.Is(err, tt.want) || waiting != tt.waiting {
				t.Errorf("%s: %v after %d notices, want %v after %d", name, err, waiting, tt.want, tt.waiting)
			}
		})
	}
}
