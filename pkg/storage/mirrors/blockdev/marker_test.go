package blockdev

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
)

const testImageSize = 100 * regionSize

// newTestMarker returns a marker, and a function that reads the marked regions from its file.
func newTestMarker(t *testing.T) (_ *marker, stored func() []region) {
	t.Helper()
	image, err := os.Create(filepath.Join(t.TempDir(), imageName))
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close()
	if err := image.Truncate(testImageSize); err != nil {
		t.Fatal(err)
	}
	m, err := openMarks(disk{image})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.file.Close() })
	return newMarker(m, testImageSize), func() []region {
		content, err := os.ReadFile(m.file.Name())
		if err != nil {
			t.Fatal(err)
		}
		return slices.Collect(regionSet(content[bitsOffset:]).within(testImageSize))
	}
}

// beginBlock begins a write of a region's first block, and returns its end.
func beginBlock(t *testing.T, m *marker, r region) (end func()) {
	return beginBytes(t, m, r.offset(), blockSize)
}

func beginBytes(t *testing.T, m *marker, offset, length int64) (end func()) {
	write, err := m.beginWrite(t.Context(), offset, length)
	if err != nil {
		t.Error(err)
	}
	return func() { m.endWrite(write) }
}

func TestMarkStaysUntilItsRegionHasRested(t *testing.T) {
	m, stored := newTestMarker(t)
	clearResting := func(meanwhile func(), want ...region) {
		t.Helper()
		resting, _ := m.sweep(false)
		meanwhile()
		if err := m.unmark(resting); err != nil || !slices.Equal(stored(), want) {
			t.Fatalf("the marks are %v, want %v: %v", stored(), want, err)
		}
	}
	beginBlock(t, m, 3)()
	beginBlock(t, m, 5)()
	endSlowWrite := beginBlock(t, m, 7)
	clearResting(func() {}, 3, 5, 7)
	clearResting(func() {}, 3, 5, 7)
	clearResting(func() { beginBlock(t, m, 5)() }, 5, 7) // that write may have missed the flush
	endSlowWrite()
	clearResting(func() {}, 5, 7)
	clearResting(func() {}, 5, 7)
	clearResting(func() {})
}

func TestStreamIsMarkedAheadWithinTheImage(t *testing.T) {
	m, stored := newTestMarker(t)
	beginBlock(t, m, 97)()
	beginBlock(t, m, 98)()
	if want := []region{97, 98, 99}; !slices.Equal(stored(), want) {
		t.Errorf("the marks are %v, want %v", stored(), want)
	}
}

func TestHeldRegionHasNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := newTestMarker(t)
		endEarlier, release := beginBlock(t, m, 3), make(chan struct{})
		var isHeld, laterHasBegun bool
		go func() {
			_ = m.whileHeld(t.Context(), regionRange{3, 3}, func() error { isHeld = true; <-release; return nil })
		}()
		if synctest.Wait(); isHeld {
			t.Error("the region is held during a write")
		}
		go func() { beginBlock(t, m, 3)(); laterHasBegun = true }()
		beginBlock(t, m, 9)()
		endEarlier()
		if synctest.Wait(); !isHeld || laterHasBegun {
			t.Errorf("the region is held: %t; a later write has begun: %t", isHeld, laterHasBegun)
		}
		close(release)
		if synctest.Wait(); !laterHasBegun {
			t.Error("the later write still waits")
		}
	})
}

func TestWriteWaitsOnlyForWritesToItsBytes(t *testing.T) {
	const start, end = regionSize - blockSize, regionSize + blockSize // of the earlier write
	for name, tt := range map[string]struct {
		offset, length int64
		waits          bool
	}{
		"the same bytes":     {start, end - start, true},
		"the first byte":     {0, start + 1, true},
		"the last byte":      {end - 1, blockSize, true},
		"a part":             {start + 512, 512, true},
		"a long zeroing":     {0, longestZeroing, true},
		"the bytes before":   {0, start, false},
		"the bytes after it": {end, blockSize, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, _ := newTestMarker(t)
				endEarlier := beginBytes(t, m, start, end-start)
				hasBegun := false
				go func() {
					beginBytes(t, m, tt.offset, tt.length)()
					hasBegun = true
				}()
				synctest.Wait()
				if hasBegun == tt.waits {
					t.Errorf("the later write has begun: %t", hasBegun)
				}
				endEarlier()
				synctest.Wait()
				if !hasBegun {
					t.Error("the later write still waits")
				}
			})
		})
	}
}
