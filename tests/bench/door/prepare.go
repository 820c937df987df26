package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// dirKey names the directory of a run. Only the process in the benchmark's own network namespace has this variable.
const dirKey = "ORCH_BENCH_DOOR_DIR"

// prepareAndRun builds the released front door while the network is there. Then it runs this program again, in a
// namespace without a network.
func prepareAndRun(ctx context.Context) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces need root")
	}
	if missing := missingPrograms(); len(missing) > 0 {
		return fmt.Errorf("%s not found: run packaging/deps.sh bench", strings.Join(missing, ", "))
	}
	dir, err := os.MkdirTemp("", "orch-bench-door-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := buildReleased(ctx, dir); err != nil {
		return err
	}
	return runInNamespace(ctx, dir)
}

func missingPrograms() []string {
	return slices.DeleteFunc([]string{"caddy", "nginx", "h2load", "ip"}, func(program string) bool {
		_, err := exec.LookPath(program)
		return err == nil
	})
}

func runInNamespace(ctx context.Context, dir string) error {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), dirKey+"="+dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // the child then stops its proxies
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("measure in a network namespace: %w", err)
	}
	return nil
}
