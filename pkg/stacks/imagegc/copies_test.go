package imagegc

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// copiesOf returns the planned copies, as "IMAGE to NODE".
func copiesOf(s *survey) (copies []string) {
	for _, c := range s.planCopies(noon) {
		copies = append(copies, fmt.Sprintf("%s to %s", c.image.Pin.Keys()[0], c.to.node.Hostname))
	}
	return copies
}

func TestCopiesOfABuiltImage(t *testing.T) {
	r := inUse("r")
	for name, tt := range map[string]struct {
		engines []*engine
		want    []string
	}{
		"to the most room":    {[]*engine{node("a", r), node("b"), node("c").with(roomy)}, []string{"r to c"}},
		"to a manager":        {[]*engine{node("a", r), node("b").with(roomy), node("c").with(manager)}, []string{"r to c"}},
		"off a drained node":  {[]*engine{node("a", r).with(drain), node("b", r), node("c")}, []string{"r to c"}},
		"off a shared engine": {[]*engine{node("a", r).with(shared), node("b", r).with(shared), node("c")}, []string{"r to c"}},
		"two have it":         {[]*engine{node("a", r), node("b", r), node("c")}, nil},
		"no node suits":       {[]*engine{node("a", r), node("b").with(full), node("c").with(drain), node("d").with(arm)}, nil},
	} {
		if diff := cmp.Diff(tt.want, copiesOf(surveyOfRecent(tt.engines))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// surveyOfService returns the survey of a cluster whose service has a registry's image with the digest d.
func surveyOfService(engines []*engine, edit func(*api.Service, *api.Snapshot)) *survey {
	svc := &api.Service{ID: "web", UpdatedAt: noon, Spec: api.ServiceSpec{Name: "web", Task: api.TaskSpec{Image: "web:2", Pin: api.ImagePin{Digest: "d"}}}}
	snap := &api.Snapshot{Services: map[api.ServiceID]*api.Service{svc.ID: svc}, Tasks: map[api.TaskID]*api.Task{}}
	if edit != nil {
		edit(svc, snap)
	}
	return &survey{snap: snap, engines: engines, needs: needsOf(snap, nil)}
}

func TestCopiesOfARegistrysImage(t *testing.T) {
	type edit = func(*api.Service, *api.Snapshot)
	constrained := func(operator api.ConstraintOp, host string) edit {
		return func(svc *api.Service, _ *api.Snapshot) {
			svc.Spec.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: operator, Value: host}}
		}
	}
	withTasks := func(age time.Duration, states map[api.NodeID]api.TaskState) edit {
		return func(svc *api.Service, snap *api.Snapshot) {
			svc.UpdatedAt = noon.Add(-age)
			for on, state := range states {
				snap.Tasks[api.TaskID(on)] = &api.Task{ServiceID: svc.ID, NodeID: on, Spec: svc.Spec.Task, Desired: api.DesiredRun, Status: api.TaskStatus{State: state}}
			}
		}
	}
	previous := func(svc *api.Service, _ *api.Snapshot) {
		svc.Previous = &api.ServiceSpec{Task: api.TaskSpec{Image: "web:1", Pin: api.ImagePin{Digest: "before"}}}
	}
	forAmd := func(svc *api.Service, _ *api.Snapshot) { svc.Spec.Task.Pin.Platforms = "linux/amd64" }
	d, large := inUse("d"), api.NodeImage{ID: "d", Keys: []string{"d"}, Size: 35}
	for name, tt := range map[string]struct {
		engines []*engine
		edit    edit
		want    []string
	}{
		"to the most room":             {[]*engine{node("a", d), node("b").with(manager), node("c").with(roomy)}, nil, []string{"d to c"}},
		"two have it":                  {[]*engine{node("a", d), node("b", d), node("c")}, nil, nil},
		"to a node that could run it":  {[]*engine{node("a", d), node("b"), node("c").with(roomy)}, constrained(api.OpNotEqual, "c"), []string{"d to b"}},
		"a holder that could not":      {[]*engine{node("a", d), node("b"), node("c", d)}, constrained(api.OpNotEqual, "c"), []string{"d to b"}},
		"no other node could run it":   {[]*engine{node("a", d), node("b").with(manager)}, constrained(api.OpEqual, "a"), nil},
		"to each platform":             {[]*engine{node("a", d), node("b"), node("c").with(arm)}, nil, []string{"d to b", "d to c"}},
		"not to a platform it lacks":   {[]*engine{node("a", d), node("c").with(arm)}, forAmd, nil},
		"not where it would fill":      {[]*engine{node("a", large), node("b")}, nil, nil},
		"the version before":           {[]*engine{node("a", d, inUse("before")), node("b", d)}, previous, []string{"before to b"}},
		"unless no node has that":      {[]*engine{node("a", d), node("b", d)}, previous, nil},
		"a job that has not run yet":   {[]*engine{node("a"), node("b"), node("c")}, nil, []string{"d to a", "d to b"}},
		"not while a task pulls it":    {[]*engine{node("a"), node("b")}, withTasks(0, map[api.NodeID]api.TaskState{"a": api.TaskPreparing}), nil},
		"nor while a second one does":  {[]*engine{node("a", d), node("b")}, withTasks(0, map[api.NodeID]api.TaskState{"a": api.TaskRunning, "b": api.TaskPreparing}), nil},
		"unless that one hangs":        {[]*engine{node("a", d), node("b")}, withTasks(time.Hour, map[api.NodeID]api.TaskState{"a": api.TaskRunning, "b": api.TaskPreparing}), []string{"d to b"}},
		"beside a task without a node": {[]*engine{node("a", d), node("b")}, withTasks(0, map[api.NodeID]api.TaskState{"a": api.TaskRunning, "": api.TaskPending}), []string{"d to b"}},
	} {
		if diff := cmp.Diff(tt.want, copiesOf(surveyOfService(tt.engines, tt.edit))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestCopyAfterAFailure(t *testing.T) {
	later := failure{count: 1, retryAt: noon.Add(time.Minute)}
	for name, tt := range map[string]struct {
		failures failures
		want     []string
	}{
		"another node": {failures{"b": {"web@d": later}}, []string{"d to c"}},
		"a pause":      {failures{"b": {"web@d": later}, "c": {"web@d": later}}, nil},
		"again":        {failures{"b": {"web@d": {count: 2}}, "c": {"web@d": {count: 1}}}, []string{"d to c"}},
	} {
		s := surveyOfService([]*engine{node("a", inUse("d")), node("b"), node("c")}, nil)
		s.failures = tt.failures
		if diff := cmp.Diff(tt.want, copiesOf(s)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestTwoServicesShareACopy(t *testing.T) {
	s := surveyOfService([]*engine{node("a", inUse("d")), node("b"), node("c")}, func(svc *api.Service, snap *api.Snapshot) {
		snap.Services["worker"] = &api.Service{ID: "worker", Spec: svc.Spec}
	})
	if diff := cmp.Diff([]string{"d to b"}, copiesOf(s)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A node gets no login but the one that the service's next task would bring there.
func TestLoginOfACopy(t *testing.T) {
	old := api.TaskSpec{Image: "private.example.com/web:1", Pin: api.ImagePin{Digest: "before"}, RegistryAuth: &api.RegistryAuth{Token: "for a only"}}
	s := surveyOfService([]*engine{node("a", inUse("d"), inUse("before")), node("b", inUse("d"))}, func(svc *api.Service, _ *api.Snapshot) {
		svc.Previous = &api.ServiceSpec{Task: old, Placement: api.Placement{Constraints: []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: "a"}}}}
	})
	for _, c := range s.planCopies(noon) {
		if c.image.RegistryAuth != nil {
			t.Errorf("%s gets the login of %s", c.to.node.Hostname, c.image.Image)
		}
	}
}

// An engine finds a digest only in the repository that it was pulled from.
func TestCopyOfAPromotedImage(t *testing.T) {
	in := func(repository string) api.NodeImage {
		return api.NodeImage{ID: "id", Keys: []string{"id", "d", repository + "@d"}}
	}
	for repository, want := range map[string][]string{"web": nil, "staging/web": {"d to b"}} {
		if diff := cmp.Diff(want, copiesOf(surveyOfService([]*engine{node("a", in("web")), node("b", in(repository))}, nil))); diff != "" {
			t.Errorf("b has it from %s (-want +got):\n%s", repository, diff)
		}
	}
}
