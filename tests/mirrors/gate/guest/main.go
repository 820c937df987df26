// Command guest is the gate's part of a machine: its first process, the load, and the agent
// that obeys the host and steers the mirrors in the place of the daemon.
package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
)

// self is this program on the machine's disk.
const self = "/usr/bin/guest"

var commands = map[string]func(args []string) error{
	"agent":     agent,
	"protected": protected,
	"write":     write,
	"count":     count,
	"hog":       hog,
	"fill":      fill,
}

func main() {
	log.SetFlags(0)
	if os.Getpid() == 1 {
		log.Fatal("boot: ", boot())
	}
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		log.Fatal("this program runs only in the machines of tests/mirrors/gate")
	}
	if err := commands[os.Args[1]](os.Args[2:]); err != nil {
		log.Fatalf("%s: %.800v", os.Args[1], err) // the kernel's log refuses longer lines
	}
}

// run runs a program and returns its output without the last newline.
func run(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return text, fmt.Errorf("%s: %w: %s", program, err, text)
	}
	return text, nil
}
