package blockdev

import (
	"iter"
	"math/bits"
)

// An image is marked in regions. A region is compared and sent in pieces.
const (
	regionSize      = 1 << 20
	pieceSize       = 32 << 10
	piecesPerRegion = regionSize / pieceSize
)

// region is the number of a region.
type region int64

func regionAt(offset int64) region { return region(offset / regionSize) }

func (r region) offset() int64 { return int64(r) * regionSize }

// regionRange is a run of regions, with both its ends.
type regionRange struct{ first, last region }

// regionsOf returns the regions that some bytes touch. length must be positive.
func regionsOf(offset, length int64) regionRange {
	return regionRange{regionAt(offset), regionAt(offset + length - 1)}
}

func (s regionRange) overlaps(other regionRange) bool {
	return s.first <= other.last && other.first <= s.last
}

// byteRange is a run of bytes in an image. Its length is positive.
type byteRange struct{ offset, length int64 }

func (b byteRange) regions() regionRange { return regionsOf(b.offset, b.length) }

func (b byteRange) overlaps(other byteRange) bool {
	return b.offset < other.offset+other.length && other.offset < b.offset+b.length
}

// regionSet has a bit for each region of an image, the lowest bit first. It is stored and sent in this form.
type regionSet []byte

func newRegionSet(imageSize int64) regionSet { return make(regionSet, (regionAt(imageSize)+7)/8) }

func (s regionSet) has(r region) bool { return s[r/8]&(1<<(r%8)) != 0 }

func (s regionSet) hasRange(wanted regionRange) bool {
	for r := wanted.first; r <= wanted.last; r++ {
		if !s.has(r) {
			return false
		}
	}
	return true
}

func (s regionSet) addRange(added regionRange) {
	for r := added.first; r <= added.last; r++ {
		s[r/8] |= 1 << (r % 8)
	}
}

// add adds those regions of another set that s has room for.
func (s regionSet) add(other regionSet) {
	for i := range min(len(s), len(other)) {
		s[i] |= other[i]
	}
}

func (s regionSet) remove(other regionSet) {
	for i := range min(len(s), len(other)) {
		s[i] &^= other[i]
	}
}

// resized returns a copy for an image of another size.
func (s regionSet) resized(imageSize int64) regionSet {
	resized := newRegionSet(imageSize)
	copy(resized, s)
	return resized
}

func (s regionSet) count() (n int) {
	for _, b := range s {
		n += bits.OnesCount8(b)
	}
	return n
}

// within yields the regions that lie in an image of this size, in ascending order.
func (s regionSet) within(imageSize int64) iter.Seq[region] {
	return func(yield func(region) bool) {
		for r := range min(regionAt(imageSize), region(8*len(s))) {
			if s.has(r) && !yield(r) {
				return
			}
		}
	}
}

// pieceSet has a bit for each piece of a region.
type pieceSet uint32

func (s pieceSet) bytes() int64 { return int64(bits.OnesCount32(uint32(s))) * pieceSize }

// runs yields the start and the end of each run of neighbouring pieces, as offsets in their region.
func (s pieceSet) runs() iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		for first := 0; first < piecesPerRegion; first++ {
			length := bits.TrailingZeros32(^uint32(s >> first))
			if length > 0 && !yield(first*pieceSize, (first+length)*pieceSize) {
				return
			}
			first += length
		}
	}
}

// pieceOf returns a piece of a region's bytes.
func pieceOf(data []byte, piece int) []byte { return data[piece*pieceSize:][:pieceSize] }
