package blockdev

import "math/bits"

const (
	blocksPerRegion = regionSize / blockSize
	// mostTouched bounds the regions of a touched, and so its memory to about 2 MiB.
	mostTouched = 32 << 10
)

// blockSet has a bit for each block of a region.
type blockSet [blocksPerRegion / 64]uint64

func (s *blockSet) add(block int64) { s[block/64] |= 1 << (block % 64) }

func (s *blockSet) has(block int64) bool { return s[block/64]&(1<<(block%64)) != 0 }

func (s *blockSet) isFull() bool {
	count := 0
	for _, word := range s {
		count += bits.OnesCount64(word)
	}
	return count == blocksPerRegion
}

// touched has the blocks that were written since their region got its mark. A stale copy still has the right content of
// the others, so it can replace a bad sector. In a region without an entry, any block may have been written.
type touched map[region]blockSet

// begin notes that a region gets its mark.
func (t touched) begin(r region) {
	if len(t) < mostTouched {
		t[r] = blockSet{}
	}
}

// add notes a write.
func (t touched) add(offset, length int64) {
	regions := regionsOf(offset, length)
	for r := regions.first; r <= regions.last; r++ {
		blocks, has := t[r]
		if !has {
			continue
		}
		from, to := max(offset-r.offset(), 0), min(offset+length-r.offset(), regionSize)
		for block := from / blockSize; block*blockSize < to; block++ {
			blocks.add(block)
		}
		if blocks.isFull() {
			delete(t, r)
		} else {
			t[r] = blocks
		}
	}
}

// spares reports whether the block at an offset is known to be older than its region's mark.
func (t touched) spares(offset int64) bool {
	blocks, has := t[regionAt(offset)]
	return has && !blocks.has(offset%regionSize/blockSize)
}
