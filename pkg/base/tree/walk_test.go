package tree

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// countingContext counts the entries of a walk, which asks its context once for each.
type countingContext struct {
	context.Context
	entries int
}

func (c *countingContext) Err() error {
	c.entries++
	return nil
}

func TestHasDataDoesNotReadLargeTrees(t *testing.T) {
	for _, tt := range []struct {
		emptyFiles int
		want       bool
	}{{10, false}, {3 * maxEmptyEntries, true}} {
		dir := t.TempDir()
		for i := range tt.emptyFiles {
			if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ctx := &countingContext{Context: t.Context()}
		if has, err := HasData(ctx, dir); has != tt.want || err != nil || ctx.entries > maxEmptyEntries+1 {
			t.Errorf("%d empty files: %t, %v, after %d entries", tt.emptyFiles, has, err, ctx.entries)
		}
	}
}
