package usage

import (
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/procfs"

	"github.com/orch-dev/orch/pkg/api"
)

// machine is the whole machine, with the CPU time since its start.
type machine struct {
	api.Consumed
	cpus        int
	memoryTotal int64
}

func readMachine(proc string) (machine, error) {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return machine{}, fmt.Errorf("read the machine's load: %w", err)
	}
	stat, statErr := fs.Stat()
	mem, memErr := fs.Meminfo()
	if err := errors.Join(statErr, memErr); err != nil {
		return machine{}, fmt.Errorf("read the machine's load: %w", err)
	}
	if mem.MemTotalBytes == nil || mem.MemAvailableBytes == nil {
		return machine{}, fmt.Errorf("read the machine's load: %s/meminfo lacks MemTotal or MemAvailable", proc)
	}
	// Time that the hypervisor has taken is not available to tasks either. User includes guests.
	cpu := stat.CPUTotal
	busy := cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal
	total := int64(*mem.MemTotalBytes)
	return machine{
		Consumed: api.Consumed{CPU: time.Duration(busy * float64(time.Second)), Memory: max(total-int64(*mem.MemAvailableBytes), 0)},
		cpus:     len(stat.CPU), memoryTotal: total,
	}, nil
}
