package backups

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// shop has two services that a volume ties together.
const shop = `
services:
  db: {image: db, volumes: ["data:/data", "files:/files"]}
  web: {image: web, volumes: ["files:/files:ro"]}
volumes:
  data: {x-orch: {backup: {to: offsite, every: 1h}}}
  files: {x-orch: {backup: {to: offsite, every: 1h}}}
`

const oneDatabase = `
services:
  db: {image: db, volumes: ["data:/data"]}
volumes:
  data: {x-orch: {backup: {to: offsite, every: 1h}}}
`

func request(kind api.TransferKind, node string) api.TransferRequest {
	return api.TransferRequest{Kind: kind, Volumes: []string{"shop_data"}, Node: node}
}

func TestMoveTakesTheOtherVolumesAlong(t *testing.T) {
	c := newCluster(t, shop)
	move := c.until(api.TransferCopying, request(api.TransferMove, "n3"))
	if got, want := sources(move), "shop_data from n1, shop_files from n1 to n3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	c.runs("shop_db.1 on n1", "shop_web.1 on n1")
	c.step(move, nil)
	c.runs()
	c.step(move, nil)
	c.runs()
	c.step(move, nil)
	c.runs("shop_db.1 on n3", "shop_web.1 on n3")
	c.lists("shop_data n1 old", "shop_data n3 current", "shop_files n1 old", "shop_files n3 current")

	c.until(api.TransferDone, request(api.TransferMove, "n1"))
	c.runs("shop_db.1 on n1", "shop_web.1 on n1")
}

func TestFailedMoveLeavesTheTasksWithTheirData(t *testing.T) {
	for _, phase := range []api.TransferPhase{api.TransferCopying, api.TransferStopping, api.TransferInstalling} {
		t.Run(string(phase), func(t *testing.T) {
			c := newCluster(t, shop)
			move := c.until(phase, request(api.TransferMove, "n3"))
			c.step(move, errors.New("broken"))
			if move.Phase != api.TransferFailed {
				t.Errorf("the move is %s", move.Phase)
			}
			c.runs("shop_db.1 on n1", "shop_web.1 on n1")
			c.setState("n1", api.NodeDown)
			c.runs() // not with a copy that the move has left
		})
	}
}

// The slot's last task is on the old node, and the deleted copy there must not attract its successor.
func TestOldCopyIsDeletedBeforeTheNextTask(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.scale("shop_db", 0)
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.changeNode("n1", func(n *api.Node) { n.Info.Volumes = nil })
	c.settle()
	c.scale("shop_db", 1)
	c.runs("shop_db.1 on n2")
	c.lists("shop_data n2 current")
}

func TestRestoreAfterALostNode(t *testing.T) {
	c := newCluster(t, shop)
	c.backUp("shop_data")
	c.backUp("shop_data")
	c.setState("n1", api.NodeDown)
	c.runs()

	why := &api.Why{Kind: api.KindService, ID: string(c.snap().ServiceByName("shop_web").ID)}
	explain(c.snap(), c.now, why)
	want := []string{"volume shop_files: it is on node n1, which is not available; its last backup is 1h old (2026-01-02 04:00:00 UTC). " +
		"To go on, bring the node back, or go on from that backup without the later writes: `orch volume restore shop_files`"}
	if diff := cmp.Diff(want, why.Reasons); diff != "" {
		t.Errorf("orch why (-want +got):\n%s", diff)
	}

	restore := c.until(api.TransferCopying, request(api.TransferRestore, ""))
	if got, want := sources(restore), "shop_data from 04:00, shop_files from 04:00 to n2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if len(restore.Warnings) != 1 || !strings.Contains(restore.Warnings[0], "only cut off") {
		t.Errorf("warnings: %q", restore.Warnings)
	}
	c.setState("n1", api.NodeReady)
	c.runs() // writes to the old copy would be dropped
	for !restore.Phase.Ended() {
		c.step(restore, nil)
	}
	c.runs("shop_db.1 on n2", "shop_web.1 on n2")
	c.setState("n2", api.NodeDown)
	c.runs() // nobody has asked for the old copy

	use := c.until(api.TransferDone, request(api.TransferUse, ""))
	if got, want := sources(use), "shop_data as it is, shop_files as it is to n1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	c.runs("shop_db.1 on n1", "shop_web.1 on n1")
}

func TestRestoreAfterTheNodeWasRemoved(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	c.setState("n1", api.NodeDown)
	if err := c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}); err != nil {
		t.Fatal(err)
	}
	c.lists("shop_data n1 lost")
	c.until(api.TransferDone, request(api.TransferRestore, "n3"))
	c.runs("shop_db.1 on n3")
	c.lists("shop_data n3 current")
}

func TestRestoreWaitsForTheFence(t *testing.T) {
	c := newCluster(t, strings.Replace(oneDatabase, "image: db,", "image: db, x-orch: {singleton: true},", 1))
	c.backUp("shop_data")
	c.setState("n1", api.NodeDown)
	restore := c.until(api.TransferStopping, request(api.TransferRestore, "n2"))
	if got, want := inTheWay(c.snap(), restore), "waiting until the lost node n1 has certainly stopped shop_db.1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	c.fenced = true
	c.settle()
	c.step(restore, nil)
	c.step(restore, nil)
	c.runs("shop_db.1 on n2")
}

// The node may have replaced one of two volumes when it died.
func TestRestoreInPlaceIsFinished(t *testing.T) {
	c := newCluster(t, shop)
	c.backUp("shop_data")
	restore := c.until(api.TransferInstalling, api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_data", "shop_files"}})
	c.setState("n1", api.NodeDown)
	c.step(restore, errors.New("node n1 is not available"))
	c.setState("n1", api.NodeReady)
	c.runs()
	c.step(restore, nil)
	c.runs("shop_db.1 on n1", "shop_web.1 on n1")

	c.until(api.TransferInstalling, request(api.TransferRestore, ""))
	c.setState("n1", api.NodeDown)
	c.until(api.TransferDone, request(api.TransferRestore, "n3"))
	c.runs("shop_db.1 on n3", "shop_web.1 on n3")
}

// The transfer may have ended after the state was saved. Another restore would drop writes.
func TestTransferOfARestoredStateDoesNotRun(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	restore := c.until(api.TransferCopying, request(api.TransferRestore, ""))
	next := *c.snap().Cluster
	next.Epoch++
	c.commit([]api.Change{{Cluster: &next}}, nil)
	if c.step(restore, nil); restore.Phase != api.TransferFailed {
		t.Errorf("the restore is %s", restore.Phase)
	}
}

func TestWhichBackup(t *testing.T) {
	c := newCluster(t, shop)
	for range 3 {
		c.backUp("shop_data")
	}
	at := func(hour, minute int) time.Time { return time.Date(2026, 1, 2, hour, minute, 0, 0, time.UTC) }
	for _, test := range []struct {
		req  api.TransferRequest
		want string
	}{
		{api.TransferRequest{}, "shop_data from 05:00 to n1"},
		{api.TransferRequest{At: at(4, 0)}, "shop_data from 04:00 to n1"},
		{api.TransferRequest{At: at(3, 59)}, "shop_data from 03:00 to n1"},
		{api.TransferRequest{Backup: "0400"}, "shop_data from 04:00 to n1"},
		{api.TransferRequest{Node: "n2"}, "shop_data from 05:00, shop_files from n1 to n2"}, // no write to shop_files is dropped
		{api.TransferRequest{At: at(2, 0)}, "volume shop_data has no backup from 2026-01-02T02:00:00Z or earlier: its oldest is from 2026-01-02T03:00:00Z"},
		{api.TransferRequest{Backup: "0"}, `3 backups of shop_data start with "0": give more of the ID`},
		{api.TransferRequest{Backup: "f"}, "volume shop_data has no backup \"f\": `orch volume backups shop_data` lists them"},
	} {
		test.req.Kind, test.req.Volumes = api.TransferRestore, []string{"shop_data"}
		var got string
		if restore, _, err := prepare(c.snap(), &test.req, c.newID(), c.now); err != nil {
			got = err.Error()
		} else {
			got = sources(restore)
		}
		if got != test.want {
			t.Errorf("%+v: got %q, want %q", test.req, got, test.want)
		}
	}
}

func TestRefusedTransfers(t *testing.T) {
	c := newCluster(t, `
services:
  db: {image: db, volumes: ["data:/data", "logs:/logs"], deploy: {placement: {constraints: [node.hostname!=n2]}}}
  nfs: {image: web, volumes: ["share:/share"]}
  agent: {image: agent, volumes: ["spool:/spool"], deploy: {mode: global}}
volumes:
  data: {x-orch: {backup: {to: offsite}}}
  logs:
  spool:
  share: {driver_opts: {type: nfs, device: ":/share"}}
`)
	refused := func(kind api.TransferKind, volume, node, from, part string) {
		t.Helper()
		_, err := c.start(api.TransferRequest{Kind: kind, Volumes: []string{volume}, Node: node, From: from})
		wantRefusal(t, err, part)
	}
	refused(api.TransferMove, "data", "n3", "", "did you mean shop_data?")
	refused(api.TransferMove, "shop_data", "n1", "", "is on node n1 already")
	refused(api.TransferMove, "shop_data", "n2", "", "node.hostname!=n2")
	refused(api.TransferMove, "shop_share", "n2", "", "has a driver or driver_opts")
	refused(api.TransferMove, "shop_spool", "n2", "", "separate copies on n1, n2, n3")
	refused(api.TransferMove, "shop_spool", "n2", "n1", "has its own current copy")
	refused(api.TransferRestore, "shop_data", "", "", "has no backup")
	refused(api.TransferUse, "shop_data", "", "", "found no old copy")

	move := c.until(api.TransferCopying, request(api.TransferMove, "n3"))
	if again, err := c.start(request(api.TransferMove, "n3")); err != nil || again.ID != move.ID {
		t.Errorf("the repeated request got %v, %v", again, err)
	}
	c.backUp("shop_data")
	refused(api.TransferRestore, "shop_data", "", "", "has not ended")
	c.step(move, errors.New("canceled"))

	c.setState("n1", api.NodeDown)
	refused(api.TransferMove, "shop_data", "n3", "", "orch volume restore shop_data")
	refused(api.TransferRestore, "shop_data", "n1", "", "node n1 is not available")
	refused(api.TransferRestore, "shop_data", "", "", "orch volume forget shop_logs")
	if got := problems(c.snap(), c.now); len(got) == 0 || !strings.HasSuffix(got[0].Do, "`orch volume forget shop_logs && orch volume restore shop_data`") {
		t.Errorf("problems: %+v", got)
	}
	changes, _, err := volume.PlanForget(c.snap(), "shop_logs")
	c.commit(changes, err)
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	c.runs("shop_agent.n2 on n2", "shop_agent.n3 on n3", "shop_db.1 on n3", "shop_nfs.1 on n2")
}

func TestReplicasKeepTheirOwnData(t *testing.T) {
	for _, name := range []string{"shop_data", "data-{{.Task.Slot}}"} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, strings.Replace(oneDatabase, "data: {", "data: {name: '"+name+"', ", 1))
			c.scale("shop_db", 2)
			c.runs("shop_db.1 on n1", "shop_db.2 on n2")
			second := strings.Replace(name, "{{.Task.Slot}}", "2", 1)
			c.backUp(second)
			c.setState("n2", api.NodeDown)
			restore := c.until(api.TransferInstalling, api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{second}})
			if b := restore.Volumes[0].Backup; len(restore.Volumes) != 1 || b.Slot != 2 || b.Node != "n2" {
				t.Errorf("restores %+v", restore.Volumes)
			}
			c.runs("shop_db.1 on n1")
			c.step(restore, nil)
			c.runs("shop_db.1 on n1", "shop_db.2 on n3")
		})
	}
}

func TestLoaderWritesOnlyToItsScratchVolume(t *testing.T) {
	c := newCluster(t, `
services:
  db: {image: db, ports: ["5432:5432"], labels: {a: b}, environment: {A: b}, volumes: ["data:/data", "wal:/wal"], x-orch: {singleton: true}}
volumes:
  data: {x-orch: {backup: {to: offsite, dump: postgres}}}
  wal:
`)
	svc := *c.snap().ServiceByName("shop_db")
	svc.Spec.Task.Mounts = append(svc.Spec.Task.Mounts, api.Mount{Type: api.MountBind, Source: "/srv/conf", Target: "/conf"})
	scratch := scratchName(c.newID(), 0)
	got := loaderSpec(&svc, staging{node: "n2", volume: "shop_data", slot: 1, scratch: scratch, backup: &api.VolumeBackup{Volume: "shop_data", Slot: 1, Dump: api.DumpPostgres}}, c.snap().Nodes["n2"])
	want := api.ServiceSpec{
		Name: scratch, Mode: api.ModeReplicated, Replicas: 1, EndpointMode: api.EndpointNone,
		Task: api.TaskSpec{
			Image: svc.Spec.Task.Image, Env: []string{"A=b"}, Health: &api.Healthcheck{Test: []string{"NONE"}}, StopGrace: loaderGrace, NetworkMode: api.NetworkNone,
			Mounts: []api.Mount{
				{Type: api.MountVolume, Source: scratch, Target: "/data"}, {Type: api.MountVolume, Source: secondScratch(scratch, "shop_wal"), Target: "/wal"},
				{Type: api.MountBind, Source: "/srv/conf", Target: "/conf", ReadOnly: true},
			},
		},
		Placement: api.Placement{Constraints: []api.Constraint{{Key: "node.id", Op: api.OpEqual, Value: "n2"}}},
		Restart:   api.RestartPolicy{Condition: api.RestartNone},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the loader (-want +got):\n%s", diff)
	}
}

// Redis, for example, keeps a restored dump in memory, and writes it to disk at its shutdown. So it must not be killed early.
func TestLoaderOfACustomDumpHasTimeToShutDown(t *testing.T) {
	c := newCluster(t, oneDatabase)
	custom := &api.VolumeBackup{Volume: "shop_data", Slot: 1, Dump: api.DumpCustom}
	st := staging{node: "n2", volume: "shop_data", slot: 1, scratch: scratchName(c.newID(), 0), backup: custom}
	if got := loaderSpec(c.snap().ServiceByName("shop_db"), st, c.snap().Nodes["n2"]).Task.StopGrace; got != loaderGrace {
		t.Errorf("the loader has %v to shut down, want %v", got, loaderGrace)
	}
}

func TestWhatMayBeRemoved(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	remove := func(node string) (string, error) {
		copies, err := newCatalog(c.snap()).removable(&api.RemoveVolumeRequest{Volume: "shop_data", Node: node}, 0)
		return hostnames(copies), err
	}
	_, err := remove("")
	wantRefusal(t, err, "`orch volume rm shop_data --node n1` deletes only the old copy")
	_, err = remove("n2")
	wantRefusal(t, err, "is used by shop_db")
	if got, err := remove("n1"); got != "n1" {
		t.Errorf("the old copy: got %q, %v", got, err)
	}
	if err := c.edit(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}); err != nil {
		t.Fatal(err)
	}
	_, err = remove("n2")
	wantRefusal(t, err, "n1 only an old copy, on which the next task could start")
	if got, err := remove(""); got != "n1, n2" {
		t.Errorf("without the stack: got %q, %v", got, err)
	}
}

func TestBackupOfAnotherVolume(t *testing.T) {
	c := newCluster(t, shop)
	c.backUp("shop_files")
	other := newCatalog(c.snap()).lastBackup(newCatalog(c.snap()).copies["shop_files"][0])
	req := request(api.TransferRestore, "")
	req.Backup = other.ID
	restore := c.until(api.TransferCopying, req)
	want := []string{"backup 03000000 is of another volume: shop_data gets a copy of the data of shop_files"}
	if diff := cmp.Diff(want, restore.Warnings); diff != "" || len(restore.Volumes) != 1 || restore.Volumes[0].Backup.ID != other.ID {
		t.Errorf("restores %+v with the warnings (-want +got):\n%s", restore.Volumes, diff)
	}
}
