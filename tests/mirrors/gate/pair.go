package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"github.com/orch-dev/orch/tests/linux"
)

// pair is the two machines of one kernel.
type pair struct {
	opt     options
	kernel  linux.Kernel
	work    string // directory
	n1, n2  *machine
	volumes int // how many were defined

	exporting sync.Mutex // held while the export disks are in use
}

// say prints a result.
func (p *pair) say(format string, args ...any) {
	fmt.Printf("%s %s: %s\n", time.Now().Format(time.TimeOnly), p.kernel.Suite, fmt.Sprintf(format, args...))
}

func (p *pair) machines() []*machine { return []*machine{p.n1, p.n2} }

// run boots the machines, runs the named parts until one fails, and removes the machines.
// After a failure, their consoles end with the kernel's stacks.
func (p *pair) run(ctx context.Context, names []string) error {
	cables, err := newNetwork(ctx)
	if err != nil {
		return fmt.Errorf("create the network: %w", err)
	}
	p.n1, p.n2 = p.newMachine(1, cables[0]), p.newMachine(2, cables[1])
	if err = p.runParts(ctx, names); err != nil {
		p.say("FAILED: %v", err)
	}
	return errors.Join(err, each(p.machines(), func(m *machine) error {
		if err != nil {
			m.dumpStacks(ctx)
		}
		m.off()
		return m.cable.Close()
	}))
}

func (p *pair) runParts(ctx context.Context, names []string) error {
	err := each(p.machines(), func(m *machine) error {
		if err := m.install(ctx, rootImage(p.work)); err != nil {
			return err
		}
		return m.boot(ctx)
	})
	if err != nil {
		return err
	}
	p.say("booted %s", p.kernel.Release)
	for _, name := range names {
		for _, m := range p.machines() {
			m.forgetLog()
		}
		if err := parts[name](ctx, p); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := p.checkLogs(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		p.say("%s passed", name)
	}
	return nil
}

func (p *pair) newMachine(number int, cable *os.File) *machine {
	name := fmt.Sprintf("%s-n%d", p.kernel.Suite, number)
	return &machine{number: number, kernel: p.kernel, initramfs: initramfs(p.work, p.kernel), cable: cable,
		disk: filepath.Join(p.work, name), console: filepath.Join(p.opt.logs, name+".log")}
}

// diskTrouble matches the kernel's reports of failed I/O, of a file system's shutdown, and of its experimental features.
var diskTrouble = regexp.MustCompile(`(?i).*(I/O error|(space allocation|medium|target) error, dev |writeback error|XFS.*(shut ?down|shutting down|corrupt|experimental)|EXT4-fs error|potential data loss)[^\r\n]*`)

// killedProcess matches the reports that a process of a mirror was killed, or has crashed. The name of `orch run-mirror`
// is "exe" once it has executed itself again.
var killedProcess = regexp.MustCompile(`(Killed process \d+ \((orch|exe|qemu-storage-da|nbdfuse)\)|orch: \S+ has ended \(|` +
	`orch-mirror-\S+ .*(code=dumped|oom-kill)|\] (panic|fatal error): )[^\r\n]*`)

// checkLogs fails if a machine has reported trouble with a disk, or the death of a mirror's process.
func (p *pair) checkLogs() error { return each(p.machines(), (*machine).checkLog) }

func (m *machine) checkLog() error {
	log := m.log()
	if line := cmp.Or(killedProcess.FindString(log), diskTrouble.FindString(log)); line != "" {
		return fmt.Errorf("the console of %s says: %s", m, line)
	}
	return nil
}

// each calls do for all items at the same time.
func each[T any](items []T, do func(T) error) error {
	errs := make([]error, len(items))
	var group sync.WaitGroup
	for i, item := range items {
		group.Go(func() { errs[i] = do(item) })
	}
	group.Wait()
	return errors.Join(errs...)
}
