package releases

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// idleStack returns the deploy of n services without tasks.
func idleStack(n int) change.Deploy {
	d := deploy()
	for i := range n {
		spec := service(fmt.Sprintf("%04d", i), "web:1")
		spec.Replicas = 0
		d.Services = append(d.Services, spec)
	}
	return d
}

func relabel(service, value string) change.Edit {
	return change.Update{UpdateRequest: &api.UpdateRequest{Service: service, AddLabels: map[string]string{"n": value}}}
}

// A release has the whole stack, whatever the encoder has seen before. The reader is that of version 0.3.
func TestReleaseOfSeveralGroups(t *testing.T) {
	c := newCluster(t)
	c.do(idleStack(2*groupSize + 1))
	check := func(edit change.Edit, changed string) {
		t.Helper()
		c.start(edit)
		var specs []api.ServiceSpec
		var images []api.ReleaseImage
		for _, svc := range find.Services(c.snap(), "shop") {
			specs = append(specs, svc.Spec)
			images = append(images, api.ReleaseImage{Service: svc.Spec.Name, Image: svc.Spec.Task.Image, Changed: svc.Spec.Name == changed})
		}
		var got content
		equal(t, "images", images, must(historyIn(c.snap(), "shop").last().read(&got)).Images)
		equal(t, "content", content{Services: specs, Networks: []api.NetworkSpec{{Name: "shop_default"}}}, got)
	}
	check(relabel("shop_0128", "a"), "shop_0128")
	must(c.plan(relabel("shop_0001", "only planned")))
	c.start(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_0002": 1}}})
	check(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_0064", Image: "web:2"}}, "shop_0064")
	check(change.RemoveServices{RemoveServicesRequest: &api.RemoveServicesRequest{Services: []string{"shop_0000"}}}, "")
	check(relabel("shop_0003", "b"), "shop_0003")
}

// An edit neither encodes nor rehearses the services that it leaves alone.
func TestEditOfALargeStack(t *testing.T) {
	allocations := func(services int) float64 {
		c := newCluster(t)
		c.do(idleStack(services))
		n := 0
		return testing.AllocsPerRun(20, func() {
			n++
			must(c.plan(relabel("shop_0001", fmt.Sprint(n)))).Consequences()
		})
	}
	if small, large := allocations(64), allocations(640); large > 1.5*small {
		t.Errorf("an edit makes %.0f allocations with 64 services, and %.0f with 640", small, large)
	}
}
