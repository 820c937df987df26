// Package logbatch sends many chunks of a log in one message. A message costs several times as much as a line.
//
//	logbatch.go   the format: packing and unpacking
//	send.go       when a batch is sent
package logbatch

import (
	"encoding/binary"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// errDamaged is no reason to ask again, so it has a code.
var errDamaged = api.Errorf(api.CodeInternal, "a batch of log lines is damaged")

// headSize is the size of the numbers before a chunk's data: see api.LogBatch.Data.
const headSize = 4 + 4 + 8

// packer builds a batch. The zero value is empty.
type packer struct {
	batch   api.LogBatch
	indexes map[api.LogSource]int // in batch.Sources
}

// add copies a chunk into the batch.
func (p *packer) add(chunk *api.LogChunk) {
	source := api.LogSource{Task: chunk.Task, TaskID: chunk.TaskID, Node: chunk.Node, Stderr: chunk.Stderr, Notice: chunk.Notice, Filtered: chunk.Filtered}
	b := &p.batch
	index, known := p.indexes[source]
	if !known {
		if p.indexes == nil {
			p.indexes = make(map[api.LogSource]int)
		}
		index = len(b.Sources)
		p.indexes[source] = index
		b.Sources = append(b.Sources, source)
	}
	var at int64
	if !chunk.At.IsZero() {
		at = chunk.At.UnixNano()
	}
	b.Data = binary.BigEndian.AppendUint32(b.Data, uint32(index))
	b.Data = binary.BigEndian.AppendUint32(b.Data, uint32(len(chunk.Data)))
	b.Data = binary.BigEndian.AppendUint64(b.Data, uint64(at))
	b.Data = append(b.Data, chunk.Data...)
}

// Unpack calls each with the chunks of a message, which each may keep. The message may also be a single chunk, as
// version 0.6.0 sends it.
func Unpack(message *api.LogChunk, each func(*api.LogChunk) error) error {
	b := message.Batch
	if b == nil {
		return each(message)
	}
	for data := b.Data; len(data) > 0; {
		if len(data) < headSize { // workers are not trusted
			return errDamaged
		}
		index, size := int(binary.BigEndian.Uint32(data)), int(binary.BigEndian.Uint32(data[4:]))
		at := int64(binary.BigEndian.Uint64(data[8:]))
		data = data[headSize:]
		if index >= len(b.Sources) || size > len(data) {
			return errDamaged
		}
		s := b.Sources[index]
		chunk := &api.LogChunk{Task: s.Task, TaskID: s.TaskID, Node: s.Node, Stderr: s.Stderr, Notice: s.Notice, Filtered: s.Filtered, Data: data[:size:size]}
		if at != 0 {
			chunk.At = time.Unix(0, at).UTC()
		}
		if err := each(chunk); err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}
