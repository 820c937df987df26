package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// protected fails unless each thread in the units of mirrors is an I/O flusher that the OOM killer spares.
// The product goes on without these settings if the kernel refuses them.
func protected([]string) error {
	lists, _ := filepath.Glob("/sys/fs/cgroup/system.slice/orch-mirror-*/cgroup.threads")
	if len(lists) == 0 {
		return errors.New("no mirror runs as a unit")
	}
	for _, list := range lists {
		threads, err := os.ReadFile(list)
		if err != nil {
			return err
		}
		for thread := range strings.FieldsSeq(string(threads)) {
			err := checkThread("/proc/" + thread)
			hasEnded := errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH)
			if err != nil && !hasEnded {
				return err
			}
		}
	}
	return nil
}

// checkThread checks the thread with a directory in /proc.
func checkThread(dir string) error {
	const flusher = 0x80000 | 0x100000 // PF_MEMALLOC_NOIO and PF_LOCAL_THROTTLE
	const flagsField = 6               // after the name
	stat, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return err
	}
	name, rest, _ := strings.Cut(string(stat), ") ")
	if flags, _ := strconv.ParseUint(strings.Fields(rest)[flagsField], 10, 64); flags&flusher != flusher {
		return fmt.Errorf("thread %s) is no I/O flusher: its flags are %#x", name, flags)
	}
	score, err := os.ReadFile(dir + "/oom_score_adj")
	if err != nil {
		return err
	}
	if string(score) != "-1000\n" {
		return fmt.Errorf("the OOM killer does not spare thread %s)", name)
	}
	return nil
}
