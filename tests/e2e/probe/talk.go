package main

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"time"
)

// talk prints as many lines of 110 bytes as its argument says, and then idles.
func talk() error {
	lines, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		return err
	}
	out := bufio.NewWriter(os.Stdout)
	for n := range lines {
		fmt.Fprintf(out, "%08d GET /articles/how-a-line-travels?page=2 200 5120 \"Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Firefox\"\n", n)
	}
	if err := out.Flush(); err != nil {
		return err
	}
	time.Sleep(24 * time.Hour)
	return nil
}

// clock prints the Unix time in nanoseconds, 50 times a second.
func clock() error {
	for {
		if _, err := fmt.Println(time.Now().UnixNano()); err != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}
