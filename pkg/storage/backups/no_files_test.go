package backups

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

var (
	keptForThreeDays = withPolicy("every: 1d, keep: 3d")
	postgresFiles    = strings.Replace(keptForThreeDays, "data:/data", "data:/var/lib/postgresql/data", 1)
	dumpedElsewhere  = withPolicy("every: 1d, keep: 3d, dump: postgres")
)

func accepting(file string) string {
	return strings.Replace(file, "{backup:", "{accept_risks: [no-backup], backup:", 1)
}

// emptyProblem returns the problem backup-empty, or nil.
func (c *cluster) emptyProblem() *api.Problem {
	for _, p := range problems(c.snap(), c.now) {
		if p.Code == api.ProblemBackupEmpty {
			return &p
		}
	}
	return nil
}

func (c *cluster) listed() []api.VolumeBackup {
	list, err := newCatalog(c.snap()).listBackups("shop_data")
	c.must(err)
	return list.Backups
}

// emptiedCluster has two daily backups with files, and then ten without.
func emptiedCluster(t *testing.T, file string) *cluster {
	c := newCluster(t, file)
	c.backUpEach(day, 2, "shop_data")
	c.noFiles = true
	c.backUpEach(day, 10, "shop_data")
	return c
}

func TestWhenAnEmptyBackupIsAProblem(t *testing.T) {
	for name, test := range map[string]struct {
		file      string
		hadFiles  bool
		isProblem bool
	}{
		"new uploads":              {file: keptForThreeDays},
		"emptied uploads":          {file: keptForThreeDays, hadFiles: true, isProblem: true},
		"accepted":                 {file: accepting(keptForThreeDays), hadFiles: true},
		"a database":               {file: postgresFiles, isProblem: true},
		"a dump":                   {file: dumpedElsewhere, isProblem: true},
		"an accepted database":     {file: accepting(postgresFiles)},
		"accepted by the stack":    {file: postgresFiles + "x-orch: {accept_risks: [no-backup]}", isProblem: true},
		"accepted loss of a write": {file: strings.Replace(accepting(postgresFiles), "no-backup", "data-loss", 1), isProblem: true},
		"a database's other volume": {
			file: strings.Replace(keptForThreeDays, `"data:/data"`, `"data:/data/configdb", "/srv/db:/data/db"`, 1),
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, test.file)
			if test.hadFiles {
				c.backUp("shop_data")
			}
			c.noFiles = true
			c.backUp("shop_data")
			if p := c.emptyProblem(); (p != nil) != test.isProblem {
				t.Errorf("the problem is %+v", p)
			}
			newest := c.listed()[len(c.listed())-1:]
			if err := newCatalog(c.snap()).checkTested(newest, c.now); (err != nil) != test.isProblem {
				t.Errorf("its test restore: %v", err)
			}
			lacksDatabase := test.isProblem && !test.hadFiles && newest[0].IsEmpty()
			if err := newCatalog(c.snap()).checkTaken("shop_data", newest, c.now); (err != nil) != lacksDatabase {
				t.Errorf("the command that takes it: %v", err)
			}
			entries, err := newCatalog(c.snap()).entries([]string{"shop_data"}, c.now)
			c.must(err)
			if e := entries[0]; e.BackupEmpty != (test.file != dumpedElsewhere) || (e.Problem != "") != test.isProblem {
				t.Errorf("the volume is listed as %+v", e)
			}
			for _, g := range c.gauges() {
				if g.Name == "volume_backup_empty" && g.Value != 1 {
					t.Errorf("the metric is %v", g.Value)
				}
				if g.Name == "volume_backup_lacks_files" && (g.Value == 1) != test.isProblem {
					t.Errorf("the metric of the alert is %v", g.Value)
				}
			}
			c.noFiles = false
			if c.backUp("shop_data"); c.emptyProblem() != nil {
				t.Error("the problem outlasts the return of files")
			}
		})
	}
}

// Only the node's report tells that the volume is meant for a database.
func TestEmptyBackupOfAMistypedMount(t *testing.T) {
	c := newCluster(t, strings.Replace(keptForThreeDays, `image: db, volumes: ["data:/data"]`, `image: mysql, volumes: ["data:/var/lib/mysq"]`, 1))
	task := *tasksWith(c.snap(), "shop_data", "n1")[0]
	task.Status.AnonymousVolumes = "/var/lib/mysql"
	task.Status.Files = api.VolumeFiles{Filled: "/var/lib/mysql", Empty: "/var/lib/mysq"}
	c.commit([]api.Change{{Task: &task}}, nil)
	c.noFiles = true
	if c.backUp("shop_data"); c.emptyProblem() == nil {
		t.Error("the empty backup is no problem")
	}
}

func TestLastBackupWithFilesDoesNotExpire(t *testing.T) {
	for name, end := range map[string]func(*cluster){
		"files return": func(c *cluster) {
			c.noFiles = false
			c.backUpEach(day, 5, "shop_data")
		},
		"it is accepted": func(c *cluster) { c.must(c.deploy(accepting(keptForThreeDays))) },
	} {
		t.Run(name, func(t *testing.T) {
			c := emptiedCluster(t, keptForThreeDays)
			withFiles := c.listed()[1]
			c.keeps(5)
			_, err := c.expire(api.ExpireRequest{Keep: day})
			c.must(err)
			c.keeps(3)
			if first := c.listed()[0]; first.ID != withFiles.ID || !first.LastWithFiles {
				t.Fatalf("the oldest backup is %+v", first)
			}
			end(c)
			c.prune()
			if first := c.listed()[0]; first.ID == withFiles.ID {
				t.Error("the backup has not expired")
			}
		})
	}
}

// The first new file may be one upload, or a new database in the corrected mount. The old files must outlast it.
func TestLastBackupWithFilesOutlastsTheirReturn(t *testing.T) {
	for _, file := range []string{keptForThreeDays, withPolicy("every: 1h, keep: 3d, thin: {daily: 1d}")} {
		c := newCluster(t, file)
		c.backUpEach(time.Minute, 2, "shop_data")
		withFiles := c.listed()[1]
		c.noFiles = true
		c.backUpEach(time.Hour, 5*24, "shop_data")
		c.noFiles = false
		c.backUpEach(time.Hour, 2*24, "shop_data")
		if c.prune(); c.listed()[0].ID != withFiles.ID {
			t.Errorf("the backup has expired within two days:%s", file)
		}
	}
}

func TestRestoreOfAnEmptyBackup(t *testing.T) {
	c := emptiedCluster(t, keptForThreeDays)
	way := fmt.Sprintf("--backup %.12s", c.listed()[1].ID)
	newest := c.listed()[11]
	_, _, err := prepare(c.snap(), new(request(api.TransferRestore, "")), c.newID(), c.now)
	wantRefusal(t, err, way+"` takes the files")
	wantRefusal(t, err, fmt.Sprintf("--backup %.12s` takes the newest", newest.ID))
	byID, byTime := request(api.TransferRestore, ""), request(api.TransferRestore, "")
	byID.Backup = newest.ID
	byTime.At = c.now
	for _, req := range []api.TransferRequest{byID, byTime} {
		plan, _, err := prepare(c.snap(), &req, c.newID(), c.now)
		c.must(err)
		if warnings := strings.Join(plan.Warnings, "\n"); !strings.Contains(warnings, "is empty") || !strings.Contains(warnings, way) {
			t.Errorf("the restore warns: %s", warnings)
		}
	}
	if do := c.emptyProblem().Do; !strings.Contains(do, "`orch volume restore shop_data "+way+"`") {
		t.Errorf("the advice is: %s", do)
	}
	c.setState("n1", api.NodeDown)
	if why := problems(c.snap(), c.now)[0].Why; !strings.Contains(why, "and empty") || !strings.Contains(why, way) {
		t.Errorf("the lost volume is described as: %s", why)
	}
	if do := problems(c.snap(), c.now)[0].Do; !strings.Contains(do, "`orch volume restore shop_data "+way+"`") {
		t.Errorf("the advice for the lost volume is: %s", do)
	}
	req := request(api.TransferRestore, "")
	req.Backup = c.listed()[1].ID
	if c.until(api.TransferDone, req); c.emptyProblem() != nil {
		t.Error("the problem outlasts the restore")
	}
}

func TestWhenAPlainRestoreTakesAnEmptyBackup(t *testing.T) {
	for name, test := range map[string]struct {
		file     string
		hadFiles bool
		refusal  string
	}{
		"it never had files":       {file: keptForThreeDays},
		"it may be empty":          {file: accepting(keptForThreeDays), hadFiles: true},
		"a dump of a new database": {file: dumpedElsewhere, hadFiles: true, refusal: "is a dump beside the empty volume"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, test.file)
			if test.hadFiles {
				c.backUp("shop_data")
			}
			c.noFiles = true
			c.backUp("shop_data")
			_, _, err := prepare(c.snap(), new(request(api.TransferRestore, "")), c.newID(), c.now)
			if test.refusal == "" {
				c.must(err)
				return
			}
			wantRefusal(t, err, test.refusal)
		})
	}
}

// A backup that has missed one replica's copy is no success. The copy of a former replica does not count.
func TestBackupWithoutALostCopy(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.scale("shop_db", 2)
	check := func() error { return newCatalog(c.snap()).checkTaken("shop_data", nil, c.now) }
	c.must(check())
	c.setState("n2", api.NodeDown)
	wantRefusal(t, check(), "the copy of shop_data on n2 was not backed up")
	c.scale("shop_db", 1)
	c.must(check())
}

// A database beside an empty volume starts anew with its task. Its later dumps must not push out the one with the data.
func TestDumpOfADatabaseThatStartedAnew(t *testing.T) {
	c := newCluster(t, dumpedElsewhere)
	c.noFiles = true
	c.backUpEach(day, 2, "shop_data")
	withData := c.listed()[1]
	c.loseContainers("n1")
	c.backUpEach(day, 5, "shop_data")
	c.keeps(5)
	if first := c.listed()[0]; first.ID != withData.ID {
		t.Errorf("the oldest backup is %+v", first)
	}
	plan, _, err := prepare(c.snap(), new(request(api.TransferRestore, "")), c.newID(), c.now)
	c.must(err)
	if warnings := strings.Join(plan.Warnings, "\n"); !strings.Contains(warnings, "started anew") {
		t.Errorf("the restore warns: %s", warnings)
	}
}

func TestReturnOfFilesMakesABackupDue(t *testing.T) {
	c := newCluster(t, postgresFiles)
	c.noFiles = true
	c.backUpEach(time.Minute, 1, "shop_data")
	isDue := func() bool {
		cat := newCatalog(c.snap())
		list, err := cat.statuses(c.now)
		c.must(err)
		return cat.backupDue(&list[0], cat.backedUpWith(list[0].volumeCopy), c.now)
	}
	if isDue() {
		t.Error("a backup is due without files")
	}
	task := *tasksWith(c.snap(), "shop_data", "n1")[0]
	task.Status.Files.Filled = "/var/lib/postgresql/data"
	if c.commit([]api.Change{{Task: &task}}, nil); !isDue() {
		t.Error("no backup is due with files")
	}

	// A node goes on reporting files for some minutes after their deletion. Each backup may pause the service.
	if c.backUpEach(time.Minute, 1, "shop_data"); isDue() {
		t.Error("the same report makes a second backup due")
	}
	if c.now = c.now.Add(5 * time.Minute); !isDue() {
		t.Error("no backup is due with a fresh report")
	}
}

func TestImportedEmptyBackup(t *testing.T) {
	c := newCluster(t, oneDatabase)
	found := []restic.Snapshot{
		{ID: "size unknown", Time: c.now, Tags: restic.Tags{Orch: true, Cluster: "c", Volume: "shop_data", Slot: 1}},
		{ID: "empty", Time: c.now.Add(time.Hour), Tags: restic.Tags{Orch: true, Cluster: "c", Volume: "shop_data", Slot: 1, Empty: true}},
	}
	got, err := unknownBackups(c.snap(), c.now, &store{Access: api.StoreAccess{Name: "offsite"}}, found)
	c.must(err)
	if diff := cmp.Diff([]bool{false, true}, mapped(got, (*api.VolumeBackup).IsEmpty)); diff != "" {
		t.Errorf("empty backups (-want +got):\n%s", diff)
	}
}

func TestRedeployNamesNoEmptyBackup(t *testing.T) {
	c := emptiedCluster(t, keptForThreeDays)
	c.must(c.edit(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}))
	c.removeByHand("n1", "shop_data")
	c.must(c.deploy(keptForThreeDays))
	if !c.warned(fmt.Sprintf("--backup %.12s` brings that data back", c.listed()[1].ID)) {
		t.Errorf("the deploy warns: %q", c.warnings)
	}
}
