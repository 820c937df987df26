package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// A stream from another node reaches its task in large packets. Without the card's receive offload it
// does not, and the advice of orch doctor mends that.
func testMergedStreams(t *testing.T, c *cluster) {
	const size, mtu = 4 << 20, 1500
	if c.Options().Datapath == lab.DatapathXDP {
		return // a veth with XDP merges whatever its setting is
	}
	store, echoes := c.mustServe(t, "probe_store")[0], c.mustServe(t, "probe_echo")
	echo := echoes[slices.IndexFunc(echoes, func(e api.TaskEntry) bool { return e.NodeName != store.NodeName })]
	merged := func() error {
		before := packetsReceived(t, c.inside(t, store))
		if _, err := download(c.inside(t, store), fmt.Sprintf("http://%s/bytes?n=%d", at(echo.Endpoint.Addr.String(), probeTarget), size)); err != nil {
			t.Fatal(err)
		}
		if mean := size / (packetsReceived(t, c.inside(t, store)) - before); mean <= 2*mtu {
			return fmt.Errorf("%d bytes per packet", mean)
		}
		return nil
	}
	await(t, patience, "the stream is merged", merged)

	if err := netdev.Do(filepath.Join("/run/netns", c.NamespaceName(store.NodeName)), func() error { return netdev.SetGRO("eth0", false) }); err != nil {
		t.Fatal(err)
	}
	if merged() == nil {
		t.Error("the stream is merged without receive offload")
	}
	warnings := slices.DeleteFunc(examine(t, c), func(f doctor.Finding) bool { return f.Check != "merging" || f.Level == doctor.OK })
	if len(warnings) != 1 || warnings[0].Node != store.NodeName {
		t.Fatalf("findings about merging: %+v, want one for %s", warnings, store.NodeName)
	}
	if _, err := c.Exec(t.Context(), store.NodeName, strings.Fields(strings.Split(warnings[0].Do, "`")[1])...); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the stream is merged again", merged)
}

// packetsReceived returns the kernel's counter InReceives of IPv4. A merged packet counts once.
func packetsReceived(t *testing.T, v vantage) int {
	t.Helper()
	var text []byte
	err := netdev.Do(v.netns, func() (err error) {
		text, err = os.ReadFile("/proc/thread-self/net/snmp")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	count, err := strconv.Atoi(strings.Fields(lines[1])[slices.Index(strings.Fields(lines[0]), "InReceives")])
	if err != nil {
		t.Fatal(err)
	}
	return count
}
