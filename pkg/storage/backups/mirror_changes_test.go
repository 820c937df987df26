package backups

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A backup must not lose its directory to a mirror. But it must not wait for a change that cannot happen either.
func TestBackupsMakeWayForAMirror(t *testing.T) {
	unmake := func(m *api.Mirror) { m.Made, m.Mounted = false, api.MirrorSpec{} }
	fails := map[api.NodeID]api.MirrorFault{"n1": {Why: "no space left"}}
	for name, test := range map[string]struct {
		edit     func(*api.Mirror)
		obstacle string // of the primary
		waits    string
	}{
		"at rest":              {edit: func(*api.Mirror) {}},
		"during a fill":        {edit: func(m *api.Mirror) { m.Current = false }},
		"growing while in use": {edit: func(m *api.Mirror) { m.Size *= 2 }},
		"new":                  {edit: unmake, waits: "is being made"},
		"new, and it fails":    {edit: func(m *api.Mirror) { unmake(m); m.Faults, m.Order = fails, api.MirrorMount }},
		"another flush":        {edit: func(m *api.Mirror) { m.SelfFlush, m.Order = true, api.MirrorMount }, waits: "(mounting)"},
		"after a promotion":    {edit: func(m *api.Mirror) { m.Mounted = api.MirrorSpec{} }, waits: "(mounting)"},
		"switching":            {edit: func(m *api.Mirror) { m.Order = api.MirrorLeave }, waits: "(switching)"},
		"kept from its switch": {edit: func(m *api.Mirror) { m.Order = api.MirrorLeave }, obstacle: "a container uses the volume"},
		"becoming plain":       {edit: func(m *api.Mirror) { m.Order, m.Ending = api.MirrorUnfold, api.MirrorUnfold }, waits: "(ending)"},
	} {
		t.Run(name, func(t *testing.T) {
			c := withMirrorOnTwoNodes(t)
			m, _ := api.Mirrors.Get(c.snap(), "shop_data")
			test.edit(m)
			c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
			c.commit(volume.StatusRecords.Put(c.snap(), "shop_data", &volume.MirrorStatus{Obstacle: test.obstacle}))
			catalog := newCatalog(c.snap())
			group := catalog.copies["shop_data"]
			for who, got := range map[string]string{"the schedule": catalog.obstacle(group, c.now), "the command": catalog.mirrorChangeAround("shop_data")} {
				if !strings.Contains(got, test.waits) || (got == "") != (test.waits == "") {
					t.Errorf("%s waits for %q, want %q", who, got, test.waits)
				}
			}
			if err := checkUndisturbed(c.snap(), group); errors.Is(err, errInterrupted) != (test.waits != "") {
				t.Errorf("a running backup ends with: %v", err)
			}
		})
	}
}

func TestBackupOfAFormerPrimaryIsInterrupted(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	group := newCatalog(c.snap()).copies["shop_data"]
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Primary, m.Second = m.Second, m.Primary
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
	if err := checkUndisturbed(c.snap(), group); !errors.Is(err, errInterrupted) {
		t.Errorf("got %v", err)
	}
}

// A task is created when its mirror's first copy begins. A dump would fail until the task runs.
func TestBackupWaitsForATaskThatHasWaitedForItsMirror(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	task := *tasksWith(c.snap(), "shop_data", "n1")[0]
	c.now = c.now.Add(time.Hour)
	task.Status = api.TaskStatus{State: api.TaskAssigned, At: c.now}
	c.commit([]api.Change{{Task: &task}}, nil)
	catalog := newCatalog(c.snap())
	if got := catalog.obstacle(catalog.copies["shop_data"], c.now); !strings.Contains(got, "is starting") {
		t.Errorf("the backup waits for %q", got)
	}
}

// The backup would be empty, or fail for lack of the volume.
func TestBackupWaitsForTheFilesOfANewVolume(t *testing.T) {
	c := newCluster(t, "services: {app: {image: app, volumes: ['/srv/app:/data']}}")
	c.must(c.deploy("services: {app: {image: app, volumes: ['data:/data']}}\nvolumes: {data: {x-orch: {backup: {to: offsite}}}}"))
	catalog := newCatalog(c.snap())
	group := catalog.copies["shop_data"]
	if got := catalog.obstacle(group, c.now.Add(time.Hour)); !strings.Contains(got, "the copy of /srv/app on n1") {
		t.Errorf("the backup waits for %q", got)
	}
	if err := checkUndisturbed(c.snap(), group); !errors.Is(err, errInterrupted) {
		t.Errorf("a running backup ends with: %v", err)
	}
}
