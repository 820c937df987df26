package main

import "bytes"

// work holds 64 MiB and keeps a core busy, while it serves.
func work() error {
	held := bytes.Repeat([]byte{1}, 64<<20)
	go func() {
		for {
			held[0]++
		}
	}()
	return serve()
}
