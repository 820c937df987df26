package doctor

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The managers accept the command that doctor gives for a slow disk, and it never shortens the lease.
func TestAdviceForASlowDiskIsAccepted(t *testing.T) {
	for _, write := range []time.Duration{20 * time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond} {
		for _, lease := range []time.Duration{api.MinLease, api.DefaultLease, time.Minute} {
			facts := api.NodeFacts{Fsync: write, Lease: lease, Info: api.NodeInfo{ElectionTimeout: api.DefaultElectionTimeout}}
			_, command, _ := strings.Cut(disk(&node{NodeFacts: facts})[0].Do, "`orch cluster update ")
			cluster := api.Cluster{CertificateLife: time.Hour}
			flags := flag.NewFlagSet("update", flag.ContinueOnError)
			flags.DurationVar(&cluster.ElectionTimeout, "election-timeout", 0, "")
			flags.DurationVar(&cluster.LeaseTimeout, "lease", lease, "")
			if err := flags.Parse(strings.Fields(strings.TrimSuffix(command, "`"))); err != nil {
				t.Fatal(err)
			}
			if err := cluster.ValidateSettings(); err != nil {
				t.Errorf("writes of %v, a lease of %v: %q is refused: %v", write, lease, command, err)
			}
			if slow, _ := api.DiskTooSlow(write, cluster.Election()); slow || cluster.LeaseTimeout < lease {
				t.Errorf("writes of %v, a lease of %v: %q does not help, or shortens the lease", write, lease, command)
			}
		}
	}
}
