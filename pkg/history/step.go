package history

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// maxStepSize limits the file of a step. The 1,348 files of all rings then take 55.3 MB at most.
const maxStepSize = 40 << 10

// key identifies a series.
type key struct {
	kind api.Kind
	name string
}

// kinds are the kinds of series, by their numbers in files.
var kinds = []api.Kind{api.KindNode, api.KindService}

// sums are the sums of a series' samples, as integers.
type sums [fields]uint64

const (
	samples        = iota
	cpu            // 1/10,000 core
	memory         // KiB
	connections    // open
	newConnections // per 1,000 seconds
	handshake      // microseconds
	withHandshake  // samples
	requests       // per 1,000 seconds
	disk           // 1/10,000
	tasks
	fields
)

func sumsOf(p api.Point) sums {
	// The upper limit keeps sums from overflowing.
	round := func(v float64) uint64 { return uint64(math.Round(min(max(v, 0), 1<<40))) }
	s := sums{
		samples: 1, cpu: round(p.CPU * 1e4), memory: round(float64(p.Memory) / 1024),
		connections: round(float64(p.Connections)), newConnections: round(p.NewConnections * 1e3),
		requests: round(p.Requests * 1e3), disk: round(p.Disk * 1e4), tasks: round(p.Tasks),
	}
	if p.Handshake > 0 {
		s[handshake], s[withHandshake] = round(p.Handshake.Seconds()*1e6), 1
	}
	return s
}

func (s *sums) add(other sums) {
	for i, v := range other {
		s[i] += v
	}
}

func (s *sums) mean(at time.Time) api.Point {
	mean := func(field int) float64 { return math.Round(float64(s[field]) / float64(max(s[samples], 1))) }
	return api.Point{
		At: at,
		Usage: api.Usage{
			CPU: mean(cpu) / 1e4, Memory: int64(mean(memory)) * 1024,
			Connections: int(mean(connections)), NewConnections: mean(newConnections) / 1e3,
			Handshake: time.Duration(s[handshake]/max(s[withHandshake], 1)) * time.Microsecond,
			Requests:  mean(requests) / 1e3,
		},
		Disk:  mean(disk) / 1e4,
		Tasks: math.Round(float64(s[tasks])*100/float64(max(s[samples], 1))) / 100,
	}
}

// weight ranks the series of a step. A core counts as much as 4 GiB of memory.
func (s sums) weight() uint64 { return s[cpu] + s[memory]*1e4/(4<<20) }

// A step's file has a header, the series, and the CRC-32 of both. A series is a list of uvarints:
// its kind, the length of its name, and its sums. The name follows.
const (
	stepFormat   = 1
	checksumSize = 4
)

func stepHeader(start time.Time) []byte {
	return binary.AppendVarint([]byte{stepFormat}, start.Unix())
}

// encodeStep returns the file of a step. If the series do not fit, it leaves out the services with
// the least load.
func encodeStep(start time.Time, series map[key]sums) []byte {
	data := stepHeader(start)
	for _, k := range slices.SortedFunc(maps.Keys(series), func(a, b key) int {
		return cmp.Or(
			cmp.Compare(slices.Index(kinds, a.kind), slices.Index(kinds, b.kind)),
			cmp.Compare(series[b].weight(), series[a].weight()),
			cmp.Compare(a.name, b.name))
	}) {
		more := binary.AppendUvarint(data, uint64(slices.Index(kinds, k.kind)))
		more = binary.AppendUvarint(more, uint64(len(k.name)))
		for _, v := range series[k] {
			more = binary.AppendUvarint(more, v)
		}
		if more = append(more, k.name...); len(more)+checksumSize <= maxStepSize {
			data = more
		}
	}
	return binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
}

// decodeStep calls each for the series in a file, if the file is intact and of the step with this
// start.
func decodeStep(data []byte, start time.Time, each func(key, sums)) {
	end := len(data) - checksumSize
	if end < 0 || crc32.ChecksumIEEE(data[:end]) != binary.BigEndian.Uint32(data[end:]) {
		return
	}
	data, ok := bytes.CutPrefix(data[:end], stepHeader(start))
	for ok && len(data) > 0 {
		var numbers [2 + fields]uint64
		for i := range numbers {
			v, n := binary.Uvarint(data)
			if n <= 0 {
				return
			}
			numbers[i], data = v, data[n:]
		}
		kind, length := numbers[0], numbers[1]
		if kind >= uint64(len(kinds)) || length > uint64(len(data)) {
			return
		}
		each(key{kinds[kind], string(data[:length])}, sums(numbers[2:]))
		data = data[length:]
	}
}
