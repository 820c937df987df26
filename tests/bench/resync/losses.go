package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/bench/figures"
)

const (
	// lossAges has the ages of the oldest lost files in speeds.
	lossAges      = "losses"
	killsPerRound = 3
	fileInterval  = 10 * time.Millisecond
)

// measureLosses finds out how much a failover loses with `flush: self`, if the program never flushes.
func (b *speedBench) measureLosses(ctx context.Context) error {
	var ages figures.Spread
	for range killsPerRound * b.rounds {
		if err := b.startPair(ctx, selfFlush, func(string) error { return nil }); err != nil {
			return err
		}
		p := b.pairs[0]
		b.pairs = nil
		age, err := b.oldestLoss(ctx, p)
		if err := errors.Join(err, p.stop()); err != nil {
			return fmt.Errorf("measure a loss: %w", err)
		}
		if err := os.RemoveAll(filepath.Dir(p.mountPoint)); err != nil {
			return err
		}
		ages = append(ages, age)
	}
	b.speeds[lossAges] = map[contender]figures.Spread{selfFlush: ages}
	return nil
}

// oldestLoss writes small files, and kills the primary. It returns the age of the oldest file that the second copy lacks.
func (b *speedBench) oldestLoss(ctx context.Context, p *pair) (age time.Duration, _ error) {
	content := b.buffer[:commitSize]
	var written []time.Time // a file's name is its index
	for end := time.Now().Add(2*time.Second + rand.N(time.Second)); time.Now().Before(end); {
		if !wait.Sleep(ctx, fileInterval) {
			return 0, ctx.Err()
		}
		if err := os.WriteFile(filepath.Join(p.mountPoint, fmt.Sprint(len(written))), content, 0o600); err != nil {
			return 0, err
		}
		written = append(written, time.Now())
	}
	killed := time.Now()
	if err := p.primary.Clear(ctx); err != nil {
		return 0, err
	}
	if err := p.second.Clear(ctx); err != nil {
		return 0, err
	}
	err := p.second.Open(ctx, func(dir string) error {
		for i, at := range written {
			if got, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint(i))); !bytes.Equal(got, content) {
				age = max(age, killed.Sub(at))
			}
		}
		return nil
	})
	return age, err
}
