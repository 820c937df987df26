package change_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// manyPorts returns a compose file whose services have 500 ports each, and no tasks.
func manyPorts(services int) string {
	text := "services:\n"
	for i := range services {
		ports := fmt.Sprintf("%d-%d", 10000+500*i, 10499+500*i)
		text += fmt.Sprintf("  m%d: {image: app, ports: ['%s:%[2]s/udp'], deploy: {replicas: 0}}\n", i, ports)
	}
	return text
}

// The refusal is part of the plan, so --plan has it too.
func TestDeployThatDoesNotFit(t *testing.T) {
	c := newCluster(t, 1, 1)
	_, err := c.plan(c.file(manyPorts(17)))
	want := "the cluster would need room for 8517 virtual IPs and published ports, but a node has room for 8191, and service shop_m0 adds most. Nothing was changed: for large ranges"
	if api.CodeOf(err) != api.CodeConflict || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
