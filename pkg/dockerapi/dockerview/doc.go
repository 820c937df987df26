// Package dockerview describes orch's objects in the terms of Docker's API and command line, for
// templates and scripts that were written for Docker. It decides nothing: the values are those of
// pkg/api under other names.
package dockerview

import (
	"maps"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// Driver and scope of every network: orch has no others.
const NetworkDriver, NetworkScope = "overlay", "swarm"

// StackLabel is the label by which scripts find the objects of a stack.
const StackLabel = "com.docker.stack.namespace"

// Labels returns an object's labels, with those that Docker adds to the objects of a stack. It is
// never nil: Docker's JSON has {} instead of null.
func Labels(stack string, labels map[string]string) map[string]string {
	out := map[string]string{}
	if stack != "" {
		out[StackLabel] = stack
	}
	maps.Copy(out, labels)
	return out
}

func meta(m api.Meta, created, updated time.Time) swarm.Meta {
	return swarm.Meta{Version: swarm.Version{Index: uint64(m.Modified)}, CreatedAt: created, UpdatedAt: updated}
}

// pointer returns a pointer to a value, nil for the zero value.
func pointer[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}
