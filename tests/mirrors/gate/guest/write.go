package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

const block = 4096 // bytes

// writers has a function of each kind that makes the write number n in a directory.
var writers = map[string]func(dir string, n int) error{
	wire.Flushed: writeFlushed, wire.Buffered: writeBuffered, wire.Scattered: writeScattered,
}

// write runs writers on a volume until SIGTERM, and publishes their progress: write VOLUME KIND...
func write(args []string) error {
	volume := args[0]
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	var mu sync.Mutex
	all := make(map[string]wire.Progress)
	for _, kind := range args[1:] {
		go repeat(writers[kind], wire.MountPoint(volume), func(p wire.Progress) {
			mu.Lock()
			defer mu.Unlock()
			all[kind] = p
		})
	}
	for file := wire.ProgressFile(volume); wait.Sleep(ctx, 250*time.Millisecond); {
		mu.Lock()
		content, err := json.Marshal(all)
		mu.Unlock()
		if err := errors.Join(err, os.WriteFile(file+".new", content, 0o644), os.Rename(file+".new", file)); err != nil {
			return err
		}
	}
	mu.Lock() // for good: no write counts after the last line
	log.Printf(wire.Acknowledged, volume, all[wire.Flushed].Writes)
	return nil
}

// repeat writes until a write fails.
func repeat(write func(dir string, n int) error, dir string, report func(wire.Progress)) {
	var p wire.Progress
	for last := time.Now(); p.Error == ""; last = time.Now() {
		if err := write(dir, p.Writes); err != nil {
			p.Error = err.Error()
		} else {
			p.Writes++
		}
		p.LongestPause = max(p.LongestPause, time.Since(last))
		report(p)
	}
}

// record returns the content of a flushed record.
func record(n int) []byte { return fmt.Appendf(nil, "%0127d\n", n) }

func writeFlushed(dir string, n int) error {
	content := record(n)
	if err := writeAt(dir+"/records", content, n*len(content), true); err != nil || n > 0 {
		return err
	}
	d, err := os.Open(dir) // the new file's name must be flushed too
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// chunk is the buffer of the one buffered writer.
var chunk [wire.BufferedWrite]byte

// writeBuffered replaces 24 files of 8 MiB in turn. No two blocks are equal, so a lost write shows.
func writeBuffered(dir string, n int) error {
	const files, chunks = 24, 32
	name := fmt.Sprintf("%s/buffered%d", dir, n/chunks%files)
	if n%chunks == 0 {
		if err := os.RemoveAll(name); err != nil {
			return err
		}
	}
	for i := 0; i < len(chunk); i += block {
		binary.BigEndian.PutUint64(chunk[i:], uint64(n*len(chunk)+i))
	}
	return writeAt(name, chunk[:], n%chunks*len(chunk), false)
}

// writeScattered splits the unwritten extents of a preallocated copy, which needs new blocks for their index.
func writeScattered(dir string, n int) error {
	const blocks, flushEvery = 16384, 32
	return writeAt(dir+"/scattered", record(n), rand.IntN(blocks)*block, n%flushEvery == 0)
}

func writeAt(name string, content []byte, offset int, flush bool) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(content, int64(offset)); err == nil && flush {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// count prints how many flushed records a directory has before the first wrong one: count DIR
func count(args []string) error {
	content, err := os.ReadFile(args[0] + "/records")
	if err != nil {
		return err
	}
	for n, found := 0, false; ; n++ {
		if content, found = bytes.CutPrefix(content, record(n)); !found {
			fmt.Println(n)
			return nil
		}
	}
}
