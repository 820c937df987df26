package blockdev

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// encode joins the fields of an NBD message.
func encode(fields ...any) (data []byte) {
	for _, field := range fields {
		data, _ = binary.Append(data, binary.BigEndian, field)
	}
	return data
}

func TestCopyMessages(t *testing.T) {
	type (
		u16 = uint16
		u32 = uint32
		u64 = uint64
	)
	const cookie, offset = u64(7), u64(8192)
	failure := encode(u32(simpleReply), u32(5), cookie)
	data := bytes.Repeat(failure, bufferSize/8) // longer than the buffer, and like a header everywhere
	size := len(data)
	for name, c := range map[string]struct {
		message []byte
		opens   int
		fails   bool
	}{
		"greeting":                {encode([]byte("NBDMAGICIHAVEOPT"), u16(3)), -1, false},
		"option":                  {encode([]byte("IHAVEOPT"), u32(7), u32(size), data), 1, false},
		"information":             {encode(u64(0x3e889045565a9), u32(7), u32(3), u32(size), data), 0, false},
		"accepted option":         {encode(u64(0x3e889045565a9), u32(7), u32(1), u32(0)), -1, false},
		"refused option":          {encode(u64(0x3e889045565a9), u32(11), u32(1<<31+1), u32(size), data), -1, false},
		"write":                   {encode(u32(compactRequest), u16(0), u16(1), cookie, offset, u32(size), data), 1, false},
		"read":                    {encode(u32(compactRequest), u16(0), u16(0), cookie, offset, u32(size)), 1, false},
		"zeroes":                  {encode(u32(compactRequest), u16(1), u16(6), cookie, offset, u32(size)), 1, false},
		"extended write":          {encode(u32(extendedRequest), u16(0), u16(1), cookie, offset, u64(size), data), 1, false},
		"extended zeroes":         {encode(u32(extendedRequest), u16(0), u16(6), cookie, offset, u64(size)), 1, false},
		"simple reply":            {encode(u32(simpleReply), u32(0), cookie), -1, false},
		"chunk":                   {encode(u32(structuredReply), u16(0), u16(1), cookie, u32(size), data), 0, false},
		"last chunk":              {encode(u32(structuredReply), u16(1), u16(0), cookie, u32(0)), -1, false},
		"last extended chunk":     {encode(u32(extendedReply), u16(1), u16(1), cookie, offset, u64(size), data), -1, false},
		"simple error":            {failure, 0, true},
		"structured error":        {encode(u32(structuredReply), u16(1), u16(1<<15+1), cookie, u32(6), u32(5), u16(0)), 0, true},
		"error in extended reply": {encode(u32(extendedReply), u16(1), u16(1<<15+1), cookie, offset, u64(6), u32(5), u16(0)), 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			var open openRequests
			var got bytes.Buffer
			want, wantErr := slices.Concat(c.message, c.message), io.EOF
			err := open.copyMessages(&got, iotest.HalfReader(bytes.NewReader(want)))
			if c.fails {
				want, wantErr = nil, errReply
			}
			if !errors.Is(err, wantErr) || !bytes.Equal(got.Bytes(), want) || open.count != 2*c.opens {
				t.Errorf("got %d bytes, %d open requests and %v; want %d, %d and %v", got.Len(), open.count, err, len(want), 2*c.opens, wantErr)
			}
		})
	}
}

func TestUnknownMessageIsNotPassedOn(t *testing.T) {
	var got bytes.Buffer
	if err := new(openRequests).copyMessages(&got, bytes.NewReader(make([]byte, 64))); errors.Is(err, io.EOF) || got.Len() > 0 {
		t.Errorf("got %d bytes and %v", got.Len(), err)
	}
}

// A write that stops half way is a stall of the server only if the server has stopped it.
func TestWhoHoldsUpAWrite(t *testing.T) {
	const pause = time.Minute
	write := append(blockRequest{command: commandWrite, length: blockSize}.appendTo(nil), make([]byte, blockSize)...)
	flush := blockRequest{command: commandFlush}.appendTo(nil)
	half := len(write) / 2
	for name, c := range map[string]struct {
		sent  [][]byte // by the client, with a pause after each
		taken int      // the bytes that the server reads
		want  time.Duration
	}{
		"the client, after the header": {[][]byte{write[:requestSize]}, len(write), 0},
		"the client, in the data":      {[][]byte{write[:half]}, len(write), 0},
		"the server, in the data":      {[][]byte{write}, half, pause},
		"the server, after the data":   {[][]byte{write}, len(write), pause},
		"the client, then the server":  {[][]byte{write[:half], write[half:]}, len(write), pause},
		"both, with an earlier flush":  {[][]byte{flush, write[:half]}, len(write), 2 * pause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				from, client := io.Pipe()
				defer client.Close()
				server, to := io.Pipe()
				defer server.Close()
				var open openRequests
				go func() { _ = open.copyMessages(to, from) }()
				go func() { _, _ = io.CopyN(io.Discard, server, int64(c.taken)) }()
				for _, part := range c.sent {
					_, err := client.Write(part)
					must(t, err)
					time.Sleep(pause)
				}
				if got := open.waited(); got != c.want {
					t.Errorf("the server has owed a reply for %v, want %v", got, c.want)
				}
			})
		})
	}
}
