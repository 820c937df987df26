package loadbalancer_test

import (
	"fmt"

	"github.com/orch-dev/orch/loadbalancer"
)

// Build a Maglev table, and look up the backend of a flow.
func ExampleTable() {
	backends := []loadbalancer.Backend{
		{Name: "web.1", Weight: 1},
		{Name: "web.2", Weight: 1},
		{Name: "web.3", Weight: 2},
	}
	size := loadbalancer.Size(len(backends))
	table := loadbalancer.Table(backends, size)

	shares := loadbalancer.Shares(table)
	for i, backend := range backends {
		fmt.Printf("%s gets %.0f %% of the flows\n", backend.Name, 100*shares[uint32(i)])
	}

	const flowHash = 0x9e3779b9 // of a flow's addresses and ports
	chosen := table[loadbalancer.Place(flowHash, size)]
	fmt.Println("this flow goes to", backends[chosen].Name)
	// Output:
	// web.1 gets 25 % of the flows
	// web.2 gets 25 % of the flows
	// web.3 gets 50 % of the flows
	// this flow goes to web.3
}
