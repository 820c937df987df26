package swarmapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/storage/volumes"
)

// `docker stack deploy` without --prune creates a second service that writes to the volume of the first.
func TestSecondWriter(t *testing.T) {
	type writer struct{ image, args, target, labels string }
	const pgData = "/var/lib/postgresql/data"
	for name, tt := range map[string]struct {
		first, second writer
		refused       bool
	}{
		"a renamed database":             {writer{image: "postgres:17", target: pgData}, writer{image: "postgres:17", target: pgData}, true},
		"with another version and flags": {writer{image: "postgres:16", target: pgData}, writer{image: "postgis:17", args: `"-c", "fsync=on"`, target: pgData}, true},
		"another renamed server":         {writer{image: "redis:7"}, writer{image: "redis:8"}, true},
		"with the label":                 {writer{image: "redis:7"}, writer{image: "redis:7", labels: `"orch.writers": "many"`}, false},
		"a worker of the same image":     {writer{image: "app", args: `"puma"`}, writer{image: "app", args: `"sidekiq"`}, false},
		"a web server beside PHP":        {writer{image: "wordpress:fpm"}, writer{image: "nginx"}, false},
		"a database's tool":              {writer{image: "postgres", target: pgData}, writer{image: "postgres", args: `"pgbackrest"`, target: pgData}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, features := newServices(t), feature.List{volumes.New(volumes.Config{})}
			create := func(name string, w writer) error {
				spec := fmt.Sprintf(`{"Name": %q, "Labels": {"com.docker.stack.namespace": "shop"}, "TaskTemplate": {"ContainerSpec": {"Image": %q, "Args": [%s],
					"Mounts": [{"Type": "volume", "Source": "shop_data", "Target": %q, "VolumeOptions": {"Labels": {%s}}}]}}}`, name, w.image, w.args, cmp.Or(w.target, "/data"), w.labels)
				plan, err := change.Make(change.Input{Snapshot: s.Snapshot(), Now: s.now, NewID: func() string { s.ids++; return fmt.Sprint("id", s.ids) }, Checks: features.Checks()},
					serviceEdit(&api.DockerChange{Action: api.DockerCreate, Spec: []byte(spec)}, nil))
				if err == nil {
					s.put(plan.Changes...)
				}
				return err
			}
			if err := create("shop_first", tt.first); err != nil {
				t.Fatal(err)
			}
			err := create("shop_second", tt.second)
			if (err != nil) != tt.refused || err != nil && !strings.Contains(err.Error(), "volume shop_data together with shop_first") {
				t.Errorf("got the error %v", err)
			}
		})
	}
}

func TestDatabaseOnAShare(t *testing.T) {
	s := newServices(t)
	s.put(api.Change{Node: &api.Node{ID: "n2", Hostname: "two", Role: api.RoleWorker}})
	expect(t, "refusal", s.create(`{'Name': 'web', 'TaskTemplate': {'ContainerSpec': {'Image': 'mysql', 'Mounts': [{'Type': 'volume', 'Source': 'data',
		'Target': '/var/lib/mysql', 'VolumeOptions': {'DriverConfig': {'Options': {'type': 'nfs', 'device': ':/db'}}}}]}}}`), "")
	expect(t, "singleton", s.web().Spec.Task.Singleton, true)

	scaled := s.shown()
	scaled.Spec.Mode.Replicated.Replicas = new(uint64(2))
	req := &api.DockerChange{Action: api.DockerUpdate, Object: "web", Version: api.Index(scaled.Version.Index)}
	req.Spec, _ = json.Marshal(scaled.Spec)
	if refusal := s.later(serviceEdit(req, nil)); !strings.Contains(refusal, "service web would run 2 database servers on the volume data") {
		t.Errorf("scaling: got the refusal %q", refusal)
	}

	s.send(api.DockerChange{}, nil, func(spec *swarm.ServiceSpec) { spec.Labels = map[string]string{"team": "shop"} })
	expect(t, "singleton with other labels", s.web().Spec.Task.Singleton, true)
	s.send(api.DockerChange{}, nil, func(spec *swarm.ServiceSpec) { spec.Labels = map[string]string{api.SingletonLabel: api.SingletonNever} })
	expect(t, "singleton against the label", s.web().Spec.Task.Singleton, false)
}

// As in Swarm, a database in a node's path may start on any node. That ends when orch replaces its tasks.
func TestDatabaseInAPathHasNoHome(t *testing.T) {
	s := newServices(t)
	s.put(api.Change{Node: &api.Node{ID: "n2", Hostname: "two", Role: api.RoleWorker}})
	expect(t, "refusal", s.create(`{'Name': 'web', 'TaskTemplate': {'ContainerSpec': {'Image': 'mysql', 'Mounts': [{'Type': 'bind', 'Source': '/srv/db',
		'Target': '/var/lib/mysql'}]}}}`), "")
	hasHome := func() bool {
		task := &api.Task{ID: "t", ServiceID: s.web().ID, Slot: 1, NodeID: "n2", Spec: s.web().Spec.Task, Status: api.TaskStatus{State: api.TaskRunning}}
		snap := s.Snapshot().With([]api.Change{{Task: task}})
		return len(home.Of(snap.With(home.Step(snap)), s.web(), 1)) > 0
	}
	expect(t, "a home after its creation", hasHome(), false)
	s.send(api.DockerChange{}, nil, func(spec *swarm.ServiceSpec) { spec.TaskTemplate.ForceUpdate++ })
	expect(t, "a home after an update", hasHome(), false)
	byOrch := *s.web()
	byOrch.Spec.Task.Image = "mysql:9"
	s.put(api.Change{Service: &byOrch})
	expect(t, "a home after orch's update", hasHome(), true)
}
