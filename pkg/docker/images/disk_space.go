package images

import "fmt"

// spared is the space, in bytes, that copied images leave free on the disk: the managers'
// log needs it too.
const spared = 256 << 20

// hasRoom returns an error unless the disk of dir has space for an image of size bytes.
func hasRoom(dir string, size int64) error {
	left, err := freeSpace(dir)
	if err != nil {
		return fmt.Errorf("free space of %s: %w", dir, err)
	}
	if left < size+spared {
		return fmt.Errorf("no space for an image of %d MB on the disk of %s: %d MB are free, and %d MB must stay free", size>>20, dir, left>>20, spared>>20)
	}
	return nil
}
