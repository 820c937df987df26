package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

func TestWholeCopyIsGivenUpLast(t *testing.T) {
	token := func(count, random uint64) blockdev.Tokens {
		return blockdev.Tokens{Held: blockdev.Token{Count: count, Random: random}}
	}
	own := token(5, 1)
	for name, c := range map[string]struct {
		invitation
		want admission
	}{
		"no copy":                      {invitation{primary: own}, admitInPlace},
		"a catch-up":                   {invitation{hasWholeCopy: true, own: own, primary: own}, admitInPlace},
		"a fill, with room":            {invitation{hasWholeCopy: true, own: own, primary: token(9, 3), hasRoom: true, isLastChoice: true}, admitBeside},
		"a fill, without room":         {invitation{hasWholeCopy: true, own: own, primary: token(9, 3)}, refuseForRoom},
		"no other node has room":       {invitation{hasWholeCopy: true, own: own, primary: token(9, 3), isLastChoice: true}, admitInPlace},
		"a primary without tokens":     {invitation{hasWholeCopy: true, own: own, hasRoom: true}, admitBeside},
		"neither has tokens":           {invitation{hasWholeCopy: true, hasRoom: true}, admitBeside},
		"a fill goes on":               {invitation{hasPrevious: true, hasRoom: true, isLastChoice: true}, admitInPlace},
		"the room has gone":            {invitation{hasPrevious: true}, refuseForRoom},
		"the room has gone everywhere": {invitation{hasPrevious: true, isLastChoice: true}, admitInstead},
		"a primary's snapshot":         {invitation{hasWholeCopy: true, own: own, primary: token(4, 3), hasRoom: true, isLastChoice: true}, refuseAsNewer},
	} {
		if got := c.admit(); got != c.want {
			t.Errorf("%s: the admission is %d, want %d", name, got, c.want)
		}
	}
}
