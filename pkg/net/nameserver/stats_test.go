package nameserver

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

func TestStatsNeitherWaitForNorKillAProcessThatHangs(t *testing.T) {
	n, services := newNode(t), map[api.TaskID]string{"web": "blog_web"}
	n.resolves("10.128.0.1")
	n.freezeProcess()
	if _, err := n.daemon.Stats(services); err == nil {
		t.Error("a frozen process has sent counters")
	}
	must(t, n.process.Process.Signal(unix.SIGCONT))
	n.daemon.statsPatience = long
	got, err := n.daemon.Stats(services)
	must(t, err)
	want := dns.Stats{"blog_web": {Cluster: map[dns.Result]uint64{dns.Answered: 2}}}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
