package rig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/pprof"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// role is the job of a process.
type role string

const (
	roleLeader role = "leader"
	roleProbe  role = "daemon"
	roleNames  role = "names"
	roleDoor   role = "door"
	roleCrowd  role = "crowd"

	roleVariable = "ORCH_HOLLOW_ROLE"
)

// order is a message to a process. An empty order asks only for the process's usage.
type order struct {
	Config *Config // in the first order
	Join   *member // start this node
	Stop   api.NodeID
	Step   Step
	Expect []serving // see probe.verify
	// Profile is the argument of Cluster.Profile.
	Profile *string
}

// answer is the response to an order.
type answer struct {
	Error  string
	Usage  Usage // since the start of the process
	Views  int   // whole views that the process's agents have received
	Sample Sample
}

// opener starts a process's work with the first order. It returns the handler of the other orders.
type opener func(ctx context.Context, first order) (handler, error)

type handler func(ctx context.Context, o order) (answer, error)

// onlyUsage is the handler of a process that takes no orders of its own.
func onlyUsage(context.Context, order) (answer, error) { return answer{}, nil }

// process is a child that answers orders. It ends with its standard input.
type process struct {
	role  role
	cmd   *exec.Cmd
	input io.Closer
	to    *json.Encoder
	from  *json.Decoder
}

// startProcess returns when the process has carried out its first order. A leader gets new namespaces.
func startProcess(ctx context.Context, r role, first order) (*process, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program)
	cmd.Env, cmd.Stderr = append(os.Environ(), roleVariable+"="+string(r)), os.Stderr
	if r == roleLeader {
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	}
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the %s (this needs root): %w", r, err)
	}
	p := &process{role: r, cmd: cmd, input: input, to: json.NewEncoder(input), from: json.NewDecoder(output)}
	if _, err := p.ask(first); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *process) ask(o order) (res answer, err error) {
	if err := p.to.Encode(o); err != nil {
		return res, fmt.Errorf("the %s has ended: %w", p.role, err)
	}
	if err := p.from.Decode(&res); err != nil {
		return res, fmt.Errorf("the %s has ended: %w", p.role, err)
	}
	if res.Error != "" {
		return res, fmt.Errorf("%s: %s", p.role, res.Error)
	}
	return res, nil
}

func (p *process) close() {
	p.input.Close()
	_ = p.cmd.Wait() // ask has reported an early end
}

// obey answers the orders on the standard input, until that ends.
func obey(ctx context.Context, own role, open opener) error {
	var handle handler
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var o order
		var res answer
		err := in.Decode(&o)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case handle == nil:
			handle, err = open(ctx, o)
		default:
			res, err = handle(ctx, o)
		}
		if err == nil && o.Profile != nil {
			err = profile(*o.Profile, own)
		}
		if err != nil {
			res.Error = err.Error()
		}
		res.Usage = used()
		if err := out.Encode(res); err != nil {
			return err
		}
	}
}

// profile completes the running profile, and starts another unless the prefix is empty.
func profile(prefix string, own role) error {
	pprof.StopCPUProfile()
	if prefix == "" {
		return nil
	}
	file, err := os.Create(fmt.Sprintf("%s-%s.prof", prefix, own))
	if err != nil {
		return err
	}
	return pprof.StartCPUProfile(file)
}

// Usage is what processes have used.
type Usage struct {
	CPU       time.Duration // in user space and in the kernel
	Allocated uint64        // bytes
}

func (u Usage) plus(o Usage) Usage  { return Usage{u.CPU + o.CPU, u.Allocated + o.Allocated} }
func (u Usage) minus(o Usage) Usage { return Usage{u.CPU - o.CPU, u.Allocated - o.Allocated} }

// used returns the usage of this process since its start.
func used() Usage {
	var times syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &times) // fails only for wrong arguments
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return Usage{time.Duration(times.Utime.Nano() + times.Stime.Nano()), memory.TotalAlloc}
}

// liveHeap returns the bytes that this process's heap needs.
func liveHeap() uint64 {
	runtime.GC()
	runtime.GC() // the first one leaves the content of each sync.Pool
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return memory.HeapAlloc
}
