package cmdtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
)

// FakeCluster is a daemon, an ssh and a directory with which each command of cmd/orch/contract_test.go would change
// something.
type FakeCluster struct {
	Answers sync.Map // by procedure; a DrainLeader or an empty answer serves the others
	Writes  atomic.Int32
	Dir     string
}

// Never is the answer of a call that does not end.
type Never struct{}

// fakeSSH runs nothing. It answers each script with the file that is named like the destination, and stays silent
// without that file.
const fakeSSH = `#!/bin/sh
[ "$1" = -G ] && exit
for arg; do facts=$loop; loop=$arg; done
facts=$(dirname "$0")/$facts
marker=$(echo "$loop" | cut -d' ' -f4)
answer() { [ -e "$facts" ] && { echo "$marker 0"; echo "$marker" >&2; }; }
answer
while read -r request; do
	case $request in *'echo root'*) echo root ;; *) sed "s/NOW/$(date +%s)/" "$facts" ;; esac
	answer
done
`

const newMachine = `identity boot
hostname new
uname Linux 6.12.0 x86_64
distribution debian Debian 13
systemd
program apt-get /usr/bin/apt-get
address 192.0.2.2/24 eth0
free 9000000
time NOW
`

// Reset restores the answers, and forgets the writes. A new cluster would take longer.
func (f *FakeCluster) Reset() {
	f.Writes.Store(0)
	f.Answers.Clear()
	f.SetNode("0.7", true)
	changed := api.Plan{Services: []api.PlannedService{{Name: "web", Action: api.ActionUpdated}}}
	unused := api.VolumeList{Volumes: []api.VolumeEntry{CopyOn("n1", "unused", api.CopyCurrent)}}
	for path, answer := range map[string]any{
		api.CallLeader.Path:       api.ClusterProtocol{Lowest: api.ThisProtocol},
		api.CallVolumes.Path:      unused,
		api.CallPlan.Path:         changed,
		api.CallPlanRollBack.Path: changed,
		api.CallServices.Path: api.ServiceList{Services: []api.ServiceEntry{
			{Service: api.Service{Spec: api.ServiceSpec{Name: "report", Job: &api.JobSpec{}}, Job: &api.JobState{Runs: []api.JobRun{{Number: 1, State: api.RunQueued}}}}},
		}},
		api.CallRunJob.Path:         api.JobResponse{Job: "report", Runs: []int{1}},
		api.CallStopJob.Path:        api.JobResponse{Job: "report", Runs: []int{1}},
		api.CallRemoveServices.Path: api.RemoveServicesResponse{Services: []api.RemovedService{{Name: "web"}}},
		api.CallStores.Path:         api.StoreList{Stores: []api.StoreEntry{{Name: "offsite"}}},
		api.CallExpireBackups.Path:  api.ExpiredBackups{Deleted: 1},
		api.CallPruneImages.Path:    api.PrunedImages{Images: []api.PrunedImage{{ID: "old"}}},
		api.CallPlanReboots.Path:    api.RebootPlan{Turns: []api.RebootTurn{{Node: "id-n1", Hostname: "n1", Costs: []api.Risk{{RiskKey: api.RiskKey{Kind: api.RiskOutage}}}}}},
		api.CallRebalance.Path:      api.Rebalancing{Moves: []api.TaskMove{{Task: "web.1"}}, Busy: true},
	} {
		f.Answers.Store(path, answer)
	}
	f.Answers.Store(api.CallReplaceCertificates.Path, api.ReplacedCertificates{Hosts: []string{"example.com"}})
}

// SetNode describes the only node. The packages have version 0.7.
func (f *FakeCluster) SetNode(version string, voter bool) {
	node := api.Node{ID: "id-n1", Hostname: "n1", Addr: netip.MustParseAddr("192.0.2.1"), Role: api.RoleManager, State: api.NodeReady,
		Info: api.NodeInfo{OrchVersion: version, EngineVersion: "28"}.WithProtocol()}
	f.Answers.Store(api.CallNodes.Path, api.NodeList{Nodes: []api.NodeEntry{{Node: node, Leader: true, Voter: voter}}})
	f.Answers.Store(api.CallInfo.Path, api.Info{Node: node, ClusterID: "ours"})
}

// NewFakeCluster starts a cluster, and makes it the test's daemon. Dir becomes the home and the working directory.
func NewFakeCluster(t *testing.T) *FakeCluster {
	t.Helper()
	f := &FakeCluster{Dir: t.TempDir()}
	f.Reset()
	for name, content := range map[string]string{
		"compose.yaml":            "services: {web: {image: nginx}}",
		"dist/orch_0.7_amd64.deb": "a package",
		"bin/ssh":                 fakeSSH,
		"bin/root@new":            newMachine,
		"bin/root@n1":             `{"format": "deb", "machine": "x86_64", "info": {"node": {"id": "id-n1"}}}` + "\n",
	} {
		f.Write(t, name, content)
	}
	leader := DrainLeader(t, "")
	socket := clitest.ServeLocal(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { f.serve(w, r, leader.Mux) }))
	t.Chdir(f.Dir)
	t.Setenv("HOME", f.Dir)
	t.Setenv("PATH", filepath.Join(f.Dir, "bin")+":"+os.Getenv("PATH"))
	t.Setenv(cli.HostVariable, "unix://"+socket)
	return f
}

// Write writes a file below Dir.
func (f *FakeCluster) Write(t *testing.T, name, content string) {
	t.Helper()
	path := filepath.Join(f.Dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o700)); err != nil {
		t.Fatal(err)
	}
}

func (f *FakeCluster) serve(w http.ResponseWriter, r *http.Request, leader http.Handler) {
	path := r.URL.Path
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	var only struct{ Plan, DryRun bool }
	_ = json.Unmarshal(body, &only) // the request of a stream is no plain JSON, and no plan
	if api.Procedures[path].Effect != api.Reads && !only.Plan && !only.DryRun && path != api.CallJoinTokens.Path {
		f.Writes.Add(1)
	}
	answer, known := f.Answers.Load(path)
	ofVolumes := []string{api.CallStartTransfer.Path, api.CallWatchTransfer.Path, api.CallWatchStack.Path}
	refusal, refuses := answer.(*api.Error)
	switch {
	case refuses:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusNotFound)
		answer = map[string]string{"code": "not_found", "message": refusal.Error()}
	case answer == any(Never{}):
		<-r.Context().Done()
		return
	case !known && slices.Contains(ofVolumes, path):
		leader.ServeHTTP(w, r)
		return
	case !known && path == api.CallLeave.Path:
		http.NotFound(w, r)
		return
	case !known:
		answer = api.Empty{}
	}
	w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
	_ = json.NewEncoder(w).Encode(answer)
}
