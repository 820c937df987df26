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
	kind    api.Kind
	name    string
	version api.Index // of a service's tasks; 0: all tasks
}

// compare orders the keys of one kind.
func (k key) compare(o key) int {
	return cmp.Or(cmp.Compare(k.name, o.name), cmp.Compare(k.version, o.version))
}

// kinds are the kinds of series, by their numbers in files.
var kinds = []api.Kind{api.KindNode, api.KindService}

// sums are the sums of a series' samples, as integers.
type sums struct {
	figures   [fields]uint64
	responses api.Responses
}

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

func sumsOf(p api.Point, responses api.Responses) sums {
	// The upper limit keeps sums from overflowing.
	round := func(v float64) uint64 { return uint64(math.Round(min(max(v, 0), 1<<40))) }
	s := [fields]uint64{
		samples: 1, cpu: round(p.CPU * 1e4), memory: round(float64(p.Memory) / 1024),
		connections: round(float64(p.Connections)), newConnections: round(p.NewConnections * 1e3),
		requests: round(p.Requests * 1e3), disk: round(p.Disk * 1e4), tasks: round(p.Tasks),
	}
	if p.Handshake > 0 {
		s[handshake], s[withHandshake] = round(p.Handshake.Seconds()*1e6), 1
	}
	return sums{s, responses}
}

func (s *sums) add(other sums) {
	for i, v := range other.figures {
		s.figures[i] += v
	}
	s.responses = s.responses.Plus(other.responses)
}

func (s *sums) mean(at time.Time) api.Point {
	f := &s.figures
	mean := func(field int) float64 { return math.Round(float64(f[field]) / float64(max(f[samples], 1))) }
	return api.Point{
		At: at,
		Usage: api.Usage{
			CPU: mean(cpu) / 1e4, Memory: int64(mean(memory)) * 1024,
			Connections: int(mean(connections)), NewConnections: mean(newConnections) / 1e3,
			Handshake: time.Duration(f[handshake]/max(f[withHandshake], 1)) * time.Microsecond,
			Requests:  mean(requests) / 1e3,
		}.WithResponses(s.responses),
		Disk:  mean(disk) / 1e4,
		Tasks: math.Round(float64(f[tasks])*100/float64(max(f[samples], 1))) / 100,
	}
}

// weight ranks the series of a step. A core counts as much as 4 GiB of memory.
func (s sums) weight() uint64 { return s.figures[cpu] + s.figures[memory]*1e4/(4<<20) }

// A step's file has a header, the series, and the CRC-32 of both. A series is a list of uvarints: its kind,
// the length of its name, its figures, its version, and its responses. The name follows. The responses are
// the number of buckets, each bucket with its count, and the errors if there is a bucket.
const (
	firstFormat  = 1 // without versions and responses
	stepFormat   = 2
	checksumSize = 4
)

func stepHeader(format byte, start time.Time) []byte {
	return binary.AppendVarint([]byte{format}, start.Unix())
}

// encodeStep returns the file of a step. If the series do not fit, it leaves out versions, and then the
// services with the least load.
func encodeStep(start time.Time, series map[key]sums) []byte {
	data := stepHeader(stepFormat, start)
	for _, k := range slices.SortedFunc(maps.Keys(series), func(a, b key) int {
		return cmp.Or(
			cmp.Compare(slices.Index(kinds, a.kind), slices.Index(kinds, b.kind)),
			cmp.Compare(min(a.version, 1), min(b.version, 1)),
			cmp.Compare(series[b].weight(), series[a].weight()),
			a.compare(b))
	}) {
		if more := appendSeries(data, k, series[k]); len(more)+checksumSize <= maxStepSize {
			data = more
		}
	}
	return binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
}

func appendSeries(data []byte, k key, s sums) []byte {
	put := func(numbers ...uint64) {
		for _, n := range numbers {
			data = binary.AppendUvarint(data, n)
		}
	}
	put(uint64(slices.Index(kinds, k.kind)), uint64(len(k.name)))
	put(s.figures[:]...)
	times := s.responses.Times
	put(uint64(k.version), uint64(len(times)))
	for _, b := range slices.Sorted(maps.Keys(times)) {
		put(uint64(b), times[b])
	}
	if len(times) > 0 {
		put(s.responses.Errors)
	}
	return append(data, k.name...)
}

// decodeStep calls each for the series in a file, if the file is intact and of the step with this
// start.
func decodeStep(data []byte, start time.Time, each func(key, sums)) {
	end := len(data) - checksumSize
	if end < 0 || crc32.ChecksumIEEE(data[:end]) != binary.BigEndian.Uint32(data[end:]) {
		return
	}
	format := data[0]
	data, ok := bytes.CutPrefix(data[:end], stepHeader(format, start))
	if !ok || format != firstFormat && format != stepFormat {
		return
	}
	for d := (decoder{rest: data}); len(d.rest) > 0; {
		k, s := d.series(format)
		if d.failed {
			return
		}
		each(k, s)
	}
}

// decoder reads the series of a file.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	d.rest, d.failed = d.rest[max(n, 0):], d.failed || n <= 0
	return v
}

func (d *decoder) series(format byte) (k key, s sums) {
	kind, length := d.number(), d.number()
	for i := range s.figures {
		s.figures[i] = d.number()
	}
	if format != firstFormat {
		k.version, s.responses = api.Index(d.number()), d.responses()
	}
	if d.failed = d.failed || kind >= uint64(len(kinds)) || length > uint64(len(d.rest)); !d.failed {
		k.kind, k.name, d.rest = kinds[kind], string(d.rest[:length]), d.rest[length:]
	}
	return k, s
}

func (d *decoder) responses() (r api.Responses) {
	buckets := d.number()
	if buckets == 0 {
		return r
	}
	r.Times = make(map[api.TimeBucket]uint64)
	for ; buckets > 0 && !d.failed; buckets-- {
		b := api.TimeBucket(d.number())
		r.Times[b] = d.number()
	}
	r.Errors = d.number()
	return r
}
