package hostneeds

const (
	// littleMemory lies between the machines that are sold with 1 GB and with 2 GB. Their kernels report less.
	littleMemory = 3 << 29
	// fewFlows is a quarter of the default. The kernel allocates the tables of connections in advance.
	fewFlows = 32768
)

// MaxFlows returns --max-flows for a machine with this many bytes of memory. It returns 0 if the default suits the
// machine, or if the memory is unknown.
func MaxFlows(memory int64) int {
	if memory <= 0 || memory >= littleMemory {
		return 0
	}
	return fewFlows
}
