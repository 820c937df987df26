package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// hangLimit is the pause of a writer that counts as a hang.
const hangLimit = 5 * time.Minute

// progress is what a volume's writers have done, by kind.
type progress map[string]wire.Progress

func (p progress) String() string {
	var all []string
	for _, kind := range slices.Sorted(maps.Keys(p)) {
		w := p[kind]
		amount := fmt.Sprint(w.Writes, " writes")
		if kind == wire.Buffered {
			amount = fmt.Sprint(w.Writes*wire.BufferedWrite>>20, " MiB")
		}
		all = append(all, strings.TrimSpace(fmt.Sprintf("%s: %s, longest pause %.1f s %s", kind, amount, w.LongestPause.Seconds(), w.Error)))
	}
	return strings.Join(all, "; ")
}

// isAhead reports whether each of the writers has written more than before.
func (p progress) isAhead(before progress, kinds ...string) bool {
	return !slices.ContainsFunc(kinds, func(kind string) bool { return p[kind].Writes <= before[kind].Writes })
}

// failure returns the error of a writer, if there is one.
func (p progress) failure() error {
	for kind, w := range p {
		if w.Error != "" {
			return fmt.Errorf("the %s writer failed: %s", kind, w.Error)
		}
	}
	return nil
}

func (v *volume) progress(ctx context.Context) (progress, error) {
	content, err := v.primary.read(ctx, wire.ProgressFile(v.name))
	if err != nil {
		return nil, err
	}
	var p progress
	return p, json.Unmarshal([]byte(content), &p)
}

// await waits until the writers' progress meets a condition.
func (v *volume) await(ctx context.Context, what string, done func(progress) bool) (now progress, err error) {
	ctx, cancel := context.WithTimeout(ctx, hangLimit)
	defer cancel()
	if !wait.Poll(ctx, 250*time.Millisecond, func() bool {
		now, err = v.progress(ctx)
		return err == nil && done(now)
	}) {
		return now, fmt.Errorf("%s: waited %s for %s", v.name, hangLimit, what)
	}
	return now, nil
}

// awaitWrites waits until each of the writers has written more than before.
func (v *volume) awaitWrites(ctx context.Context, before progress, kinds ...string) error {
	now, err := v.await(ctx, "writes", func(now progress) bool {
		return now.failure() != nil || now.isAhead(before, kinds...)
	})
	if err != nil {
		return err
	}
	return now.failure()
}
